# Sends Sentinel and Cluster clients to the published ports. That suits clients on the host, but not those in containers.
#
#   docker compose --file Packaging/compose.yaml --file Packaging/compose.host-clients.yaml up --detach --wait
services:
  node1:
    environment:
      RAFTNODE_CLIENT_ADDRESS: 127.0.0.1:5001
  node2:
    environment:
      RAFTNODE_CLIENT_ADDRESS: 127.0.0.1:5002
  node3:
    environment:
      RAFTNODE_CLIENT_ADDRESS: 127.0.0.1:5003
