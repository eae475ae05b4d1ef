extension ManPageAndCompletionRoot {
  /// `raftnode --help` shows only the first topic, and only the first sentence about each option.
  static let optionTopics: KeyValuePairs<String, String> = [
    "First start": "--ip --peers --store --volume --key --trust --config",
    "Addresses": "--listen --client-address --unixsocket --unixsocketperm --tls-port",
    "Joining and leaving": """
    --join --site --cluster-name --admission --other-peers --bootstrap-wait --elastic --auto-replace \
    --leave-on-stop --safe-stop --remove-dead-after --voters-min
    """,
    "Encryption and access": """
    --certificate --certificate-key --certificate-names --authority --revoked --plain-clients \
    --plain-peers --provision --browse-keys
    """,
    "Disk and memory": """
    -d --database --no-sync --memory-limit --data-bytes-max --log-bytes-max --cache-bytes \
    --write-buffer-bytes --flush-entries --snapshot-bandwidth
    """,
    "Elections and timeouts": "--election-timeout --priority --lease-reads --timeout --request-timeout",
    "Limits for clients": "--key-bytes-max --value-bytes-max --request-bytes-max --max-clients --max-watches",
    "Sentinel and Cluster clients":
      "--sentinel-port --sentinel-plain-clients --master-name --announce-own-site",
    "Settings of a new cluster": """
    --maxmemory --maxmemory-policy --notify-keyspace-events --redis-mode --outage-replies --databases \
    --work-limit --work-memory-limit --reply-limit --proto-max-bulk-len
    """,
    "Restoring at the start": """
    --restore-from --restore-at --backup-name --ignore-backups-of --start-empty --require-backup-listing
    """,
    "Upgrades, checks and the log":
      "--hold-level --verify --verify-every --verify-bandwidth --log-level --check-config",
  ]
}
