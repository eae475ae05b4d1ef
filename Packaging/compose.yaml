# Three nodes on one machine. The first command builds the image if it is missing.
#
#   docker compose --file Packaging/compose.yaml up --detach --wait
#   export REDISCLI_AUTH=$(docker compose --file Packaging/compose.yaml exec -T node1 cat /run/cluster/password)
#   redis-cli -p 5001 --user admin set color blue
#   docker compose --file Packaging/compose.yaml exec node1 raftnode status
#
# Sentinel and Cluster clients are sent to node1:5000 and so on. If yours run on the host, add compose.host-clients.yaml.
name: raftnode

x-options: &options
  RAFTNODE_LISTEN: 0.0.0.0:5000
  RAFTNODE_PEERS: node1:5000,node2:5000,node3:5000
  RAFTNODE_STORE: database
  RAFTNODE_VOLUME: /var/lib/raftnode/data
  # A node that has lost its volume replaces its former self.
  RAFTNODE_AUTO_REPLACE: "true"
  # Imports and exports need temporary files, and only the volume can be written.
  TMPDIR: /var/lib/raftnode
  RAFTNODE_KEY: /run/cluster/cluster.key
  RAFTNODE_PROVISION: /run/cluster/provision
  # Clients need no TLS, because the ports are published on this machine only.
  RAFTNODE_PLAIN_CLIENTS: all

x-node: &node
  image: raftnode
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  mem_limit: 1g
  ulimits:
    nofile: 65536
  depends_on:
    key:
      condition: service_completed_successfully
  # A read succeeds only if the node reaches a majority.
  healthcheck:
    test: [CMD, raftnode, scan, --limit, "1", --patience, 3s, healthcheck]
    interval: 5s
    timeout: 5s
    start_period: 60s

services:
  # Creates the cluster's key and its admin once. A cluster that has a key already keeps its users.
  # A new volume belongs to the image's user only if it is mounted at this path.
  key:
    image: raftnode
    pull_policy: never
    # The nodes use this image too.
    build: {context: .., dockerfile: Containerfile}
    entrypoint:
      - sh
      - -ec
      - |
        umask 077
        if ! test -e cluster.key; then
          openssl rand -hex 16 >password
          echo 'user add admin --role admin --password-file /run/cluster/password' >provision
          echo 'user remove default' >>provision
          raftnode key new cluster.key
        fi
        touch provision
    volumes: ["key:/var/lib/raftnode"]
  node1:
    <<: *node
    environment:
      <<: *options
      RAFTNODE_IP: node1:5000
    ports: ["127.0.0.1:5001:5000"]
    volumes: ["node1:/var/lib/raftnode", "key:/run/cluster:ro"]
  node2:
    <<: *node
    environment:
      <<: *options
      RAFTNODE_IP: node2:5000
    ports: ["127.0.0.1:5002:5000"]
    volumes: ["node2:/var/lib/raftnode", "key:/run/cluster:ro"]
  node3:
    <<: *node
    environment:
      <<: *options
      RAFTNODE_IP: node3:5000
    ports: ["127.0.0.1:5003:5000"]
    volumes: ["node3:/var/lib/raftnode", "key:/run/cluster:ro"]

volumes:
  key:
  node1:
  node2:
  node3:
