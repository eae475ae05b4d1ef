/// The examples in the help and the manual page. `CommandHelpTests` demands one for each command, and parses it.
enum CommandExamples {
  /// Returns the command lines for a command, or for all of its subcommands.
  static func of(_ names: [String]) -> [String] {
    all.split(separator: "\n").filter { $0.split(separator: " ").map(String.init).starts(with: names) }.map {
      "raftnode \($0)"
    }
  }

  private static let all = """
    get color
    get app/db --path pool.size --namespace settings
    put color blue
    put app/db '{"host":"db1","pool":{"size":10}}' --namespace settings
    delete color
    scan app/ --limit 10
    watch app/ -- systemctl reload app
    lock nightly-report -- ./report.sh
    register services/web/1 10.0.0.7:8080 -- ./server
    status --ip 10.0.0.1:5000
    member list
    member add 10.0.0.4:5000
    member replace 10.0.0.3:5000 10.0.0.4:5000
    member repair 10.0.0.3:5000 --from 10.0.0.1:5000
    member remove 10.0.0.4:5000
    member promote 10.0.0.4:5000
    member demote 10.0.0.4:5000
    site list
    site switch west
    site failover west
    site rejoin main
    site max-lag west 10s
    site designate west
    site split shop --namespace shop --dry-run
    site remove west
    transfer 10.0.0.2:5000
    config get maxmemory
    config set maxmemory 256MiB --namespace shop
    config reset maxmemory --namespace shop
    bench --ip 10.0.0.1:5000 --clients 64 --reads 0.9 --duration 5
    key new cluster.key
    key renew cluster.key
    key retire cluster.key
    key authority cluster.key > ca.pem
    key node --key cluster.key 10.0.0.4 > node.pem
    key client --key cluster.key app > app.pem
    user list
    user add app --role write
    user add shop --role owner --namespace shop < shop.password
    user password app
    user remove app
    namespaces list
    namespaces create shop --maxmemory 256MiB
    namespaces show shop
    namespaces remove shop
    namespaces reopen shop
    namespaces print-library shop orders > orders.lua
    namespaces load-library shop orders.lua
    namespaces delete-library shop orders
    backup show
    backup schedule s3://bucket/prefix --every 1h --keep 48
    backup now
    backup list s3://bucket/prefix --times
    backup dismiss
    backup test s3://bucket/prefix
    backup verify --at latest
    snapshot save before.snapshot
    snapshot inspect before.snapshot
    snapshot restore before.snapshot --volume ./data --ip 10.0.0.1:5000
    import redis://cache:6379
    import s3://bucket/prefix --undo 34178592480000 --dry-run
    export dump.rdb
    history app/db --namespace settings
    history --since '2h ago'
    diff app/db --from '1h ago' --namespace settings
    revert app/db --to 8312 --namespace settings
    erase-versions app/db --namespace settings
    verify
    check ./data
    clock correct
    crash skip 8312
    crash retry 8312
    crash dismiss 8312
    recover --force-new-cluster --volume ./data
    manual | man -l -
    completions bash > ~/.local/share/bash-completion/completions/raftnode
    """
}
