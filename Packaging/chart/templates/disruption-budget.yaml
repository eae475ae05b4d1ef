apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "raftnode.name" . }}
  {{- include "raftnode.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "raftnode.selector" . | nindent 6 }}
