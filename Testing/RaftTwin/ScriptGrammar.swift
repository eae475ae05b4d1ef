/// The grammar of generated scripts.
///
/// A line has the names of rules, a space, and alternatives that are separated by `|`. Backticks enclose the name of another
/// rule. The first alternative of a rule must not lead back to that rule. A rule with the name of a function, or with `*` for a
/// whole library, gives the arguments. ``ScriptGenerator`` itself has the rules `call`, `command`, `byte`, `high` and `newline`.
enum ScriptGrammar {
  static let text = [programs, values, arguments, formats].joined(separator: "\n")

  private static let programs = #"""
    script `body`|`body`|`body`|`body`|`body`|`body`|#!`engine` `option``newline``body`
    engine lua|lua|lua|lua|lua|LUA|js|"lua
    option flags=`flag`|flags=`flag`,`flag`|flags=|other
    flag no-writes|no-writes|allow-oom|allow-oom|allow-stale|unknown
    library #!`engine` `title``newline``register`|#!lua name=other`newline``register` `register`
    title name=other|name=other|name=all|NAME="other"|name=a-b|other| |name=a name=b
    register redis.register_function(`redis.register_function`)
    body local t = {1, 2, 'x'} `statement` `statement` `statement` `statement` return `reply`
    statement `try`|`try` `try`|`try` `try`|`try` `try` `try`|`try` `try` `try`|pcall(function(...) `risky` end, t, 1)
    statement pcall(function(...) `risky` end)|redis.pcall(`command`)|redis.setresp(3) t.r = redis.pcall(`command`)
    statement local all, w = redis, {`command`} `sweep`|local all, w = `module`, {`any`, `any`, `any`} `sweep`
    sweep for n = 1, 3 do for _, f in pairs(all) do if type(f) == 'function' then pcall(f, unpack(w, 1, n)) end end end
    module redis|string|table|bit|struct|cjson|cmsgpack
    try pcall(function() t.r = {`call`} end)|pcall(function() t.r = {`call`} end)|pcall(function() t.r = {`parse`} end)
    risky t[`any`] = `expression`|for k, v in pairs(`table`) do `try` end|for i, v in ipairs(`table`) do t[i] = nil end
    risky for i = `small`, `small`, `step` do t[i] = `expression` end|if `expression` then `risky` else t = {...} end
    risky local a, b = `expression`, ... t.f = function() a = b return a end t.f()|(`any`)(`arguments`)|x = `any`
    risky local n = 0 while n < 3 do n = n + 1 `risky` if `any` then break end end|repeat local a = `any` until true
    risky for a, b in string.gmatch(`string`, `pattern`) do t[a] = b end|local f, s, i = ipairs(t) f(s, i) f(s, `any`)
    risky for i = 1, 40 do t['k' .. i] = i t['k' .. i - 2] = nil end|for i = 1, 40 do t = {t} end|`rare`
    risky cjson.encode_invalid_numbers(`switch`) cjson.encode_sparse_array(`switch`) cjson.encode(`data`)
    risky cjson.encode_number_precision(3) cjson.encode(`data`)|t = setmetatable(t, `metatable`) t.r = `expression`
    risky cjson.encode_max_depth(1) cjson.decode_max_depth(1) pcall(cjson.encode, `table`) cjson.decode('`json`')
    rare t.r = t|t.r = t|t[1] = t|--[[ a ]] t = [==[b]==]|('a'):rep(1e9)|local function f() return 1 + f() end f()|`endless`
    endless t.r = 1|t.r = 2|t.r = 3|for i = 1, 1e9 do `try` end
    expression `any`|`call`|(`any`) `operator` (`any`)|`number` `operator` `number`|t `operator` t|#(`any`)|-(`any`)|not `any`
    expression (`any`)[`any`]
    operator +|-|*|/|%|^|..|<|<=|>|==|~=|and|or
    reply t.r|t|`expression`|`data`|redis.call(`command`)|redis.pcall(`command`)|{`reply`, `reply`}|{err = `string`}
    reply {ok = `string`}|{double = `number`}|{big_number = `string`}|{map = `table`}|{set = `table`}
    reply {verbatim_string = {format = `string`, string = `string`}}
    """#

  private static let values = #"""
    any nil|true|false|`number`|`small`|`string`|`string`|`table`|`table`|`function`|cjson.null|KEYS[1]|ARGV[1]|t[1]|t.r
    data 1|`any`|`number`|`number`|`string`|`table`|{`data`, `data`}|{a = `data`}
    small 1|1|2|2|3|0|-1|-2|5|16
    step 1|-1|0.5|'2'|{}
    number `small`|`small`|`small`|0.5|-0.3|1.5|-0|50|200|-100|-200|800|-800|40000|-40000|2^31|-2^40|2^53|2^63|-2^63|2^64
    number 1e308|-1e308|5e-324|(0/0)|(1/0)|(-1/0)|'0x10'|' 1e1 '
    string 'a'|''|'hello World 42'|'hello World 42'|'aab(a(b))c'|'aab(a(b))c'|'\0\255'|'"\\/\b\t\n\f\r\1'|'-ERR x'|'10'|'-0xff'
    string '`byte``byte``byte`'|('ab'):rep(20)|('a'):rep(300)|tostring(t)|'return 1'
    table t|t|{}|{3, 1, 2, 5, 4}|{'b', 'a', 'c'}|{1, 2, nil, 4}|{a = 1, [2] = 'b'}|{[100] = 1}|{[true] = 1}|KEYS|ARGV|bit
    table {`any`, `any`}|{('a'):rep(20):byte(1, -1)}|setmetatable({}, `metatable`)
    metatable {}|{`event` = `function`}|{`event` = `function`, `event` = `any`}|{__index = t, __newindex = t}
    event __index|__newindex|__call|__add|__concat|__eq|__lt|__le|__unm|__len|__tostring|__metatable
    function type|error|function() end|function(a, b) return b end|function(a, b) return a > b end|function() return {} end
    function function() return table.remove(t) end|function(...) t[#t] = nil return ... end
    switch true|false|'on'|'off'|'null'|nil
    """#

  private static let arguments = #"""
    arguments `any`| |`any`, `any`|`any`, `any`, `any`|`table`, `any`|`table`, `any`, `any`|`string`, `number`
    math.*,bit.* `number`|`number`, `number`|`number`, `number`
    string.* `string`, `small`|`string`, `number`, `number`|`small`, `small`
    string.find,string.match,string.gmatch `string`, `pattern`|`string`, `pattern`, `number`|`string`, `string`, 1, true
    string.gsub `string`, `pattern`, `replacement`|`string`, `pattern`, `replacement`, `small`
    string.format '`conversion`', `number`|'a `conversion` `conversion`', `number`, `any`|'%q%`width`s', `string`, `any`
    table.*,_G.unpack `table`|`table`, `function`|`table`, `small`|`table`, `number`, `number`|`table`, `small`, `any`
    table.concat `table`, `string`|`table`, '', `number`, `number`
    struct.* '`fields`', `number`, `number`, `string`|'`fields`', `string`, `string`|'`fields`', `string`, `number`
    cjson.* `switch`|`number`|`switch`, `small`, `small`
    cjson.encode,cmsgpack.pack `data`
    cjson.decode '`json`'|'`json`'|('`json`'):sub(1, `small`)|'`json``json`'|cjson.encode(`data`)
    cmsgpack.* `packed`|`packed`, `small`|`packed`, `small`, `number`
    redis.*,server.* `command`|`command`|`command`|`string`|`small`|`small`, `string`|'set', 'a', `any`
    redis.register_function `name`, `callback`|`name`, `callback`|`any`, `any`|'one', `any`
    redis.register_function {function_name = `name`, callback = `callback`, flags = {'`flag`'}}
    name 'one'|'one'|'two'|'echo'
    callback function(KEYS, ARGV) return KEYS end|function(KEYS, ARGV) `body` end
    _G.tonumber,_G.error,_G.loadstring `string`|`string`, `small`|`string`, 16
    _G.select '#', 1|`number`, 1, 2
    _G.pcall,_G.xpcall,_G.load `function`, `function`|`function`, {err = 'a'}
    _G.setmetatable `table`, `metatable`|`table`, nil
    """#

  /// The small languages inside strings. They have most of the library's code, so `parse` calls their functions more often.
  private static let formats = #"""
    parse string.find(`string.find`)|string.match(`string.match`)|string.gsub(`string.gsub`)|string.format(`string.format`)
    parse struct.pack(`struct.*`)|struct.unpack(`struct.*`)|cjson.decode(`cjson.decode`)|cjson.encode(`data`)
    parse cmsgpack.unpack(`packed`)|`number` ^ `number`
    pattern '`item`'|'`item``item`'|'`item``item``item`'|'^`item``item`'|'`item`$'
    item `class`|`class`*|`class`+|`class`-|`class`?|(`item`)|(`item`)%1|()|%b()|%f[%w]|`broken`
    broken (|)|%|[a|%b|%f|%2|[^|`byte`
    class a|.|.|%a|%c|%d|%l|%p|%s|%u|%w|%x|%z|%S|%(|[a-f]|[^%s-]|[]b%d]
    replacement 'x'|'%0%1'|'<%2%%'|`number`|`table`|`function`|`any`
    conversion %`width``letter`|%`letter`
    width 5|-5|05|.2|+8.3|#|99.99|100|1.2.3| 1
    letter d|i|u|x|X|o|e|f|g|G|c|q|s|%| |y
    fields `field`|`field``field`|`field``field``field`|!`field``field`|>`field``field`
    field b|B|h|H|l|L|T|i|I3|i9|f|d|s|c|c3|c0|Bc0|x|<| |!2|!3|?
    json 1|-1.5e3|true|false|null|nan|"`escape`"|"a`escape``escape`"|[]|{}|[`json`, `json`]|{"a": `json`, "b":`json`}|{`json`}
    escape a|\\b\\t\\n\\f\\r|\\"|\\u00e9|\\ud83d\\ude00|\\ud800|\\u12|\\x|`byte`
    packed cmsgpack.pack(`data`)|cmsgpack.pack(`data`, `data`)|'`high`\0\0\0\1`byte``byte`abc'|'`high``byte``byte`'|`string`
    """#
}
