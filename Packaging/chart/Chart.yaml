apiVersion: v2
name: raftnode
description: A replicated key-value store that speaks the Redis protocol
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.28.0-0"
