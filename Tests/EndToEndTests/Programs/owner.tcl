# Runs before each unit of Redis's tests while they use an owner. An owner can't change the configuration, and most
# units begin with that, so they would end before their first test. Once the node has refused a CONFIG SET, an admin
# repeats it. All other commands are the owner's.

rename ::redis::__dispatch__ ::redis::dispatch_as_owner

proc ::redis::__dispatch__ {id method args} {
    set code [catch {::redis::dispatch_as_owner $id $method {*}$args} reply]
    if {$code && [string match NOPERM* $reply] && [string equal -nocase "$method [lindex $args 0]" "config set"]} {
        if {![info exists ::admin]} {
            redis $::host $::port
            set ::admin $::redis::id
            ::redis::dispatch_as_owner $::admin auth root root
        }
        set code [catch {::redis::dispatch_as_owner $::admin $method {*}$args} reply]
    }
    return -code $code $reply
}
