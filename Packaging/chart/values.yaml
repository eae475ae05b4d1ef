# The procedures are in Docs/operating/kubernetes.md.

# 3 to 7, or 1 for a trial. A cluster of three or more can't shrink to one.
replicas: 3

image:
  repository: raftnode
  # The default is the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# NAME, the name of the Service and the prefix of all others. The default is the release's name, followed by
# "-raftnode" unless it contains that word.
fullnameOverride: ""

# For a standby in another region, install one release for each site, with the same Secrets. See Docs/operating/sites.md.
# The name of this release's site, which can't change later. The default is main.
site: ""
# Members of the running cluster, as HOST:5000. With them, the pods never bootstrap a cluster.
join: []
# The domain under which all sites reach a pod, as POD.DOMAIN. The default, NAME-peers.NAMESPACE.svc, works in one Kubernetes cluster.
podDomain: ""

# To change these after the installation, follow "Growing the volumes".
storage:
  size: 10Gi
  className: ""

# A node sizes its caches by the memory limit at its start. So a resize of a running pod's memory restarts its container.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# Creates the Secrets NAME-key and NAME-user-USER if they are missing. The chart never changes or deletes them.
# With `helm template` or Argo CD, a Job creates them.
generateSecrets: true
# Your own Secret instead of NAME-key, with the items cluster.key and, for the PodMonitor, ca.pem.
keySecret: ""
# Instead of a key: your Secret with tls.crt and tls.key, as cert-manager writes it. The certificate needs the usages
# server auth and client auth, and the names *.NAME-peers.NAMESPACE.svc and NAME.NAMESPACE.svc. Any such certificate of its
# authority has full access, so give the cluster its own. To switch a running cluster, upgrade and delete all pods together.
certificateSecret: ""
# Required with certificateSecret: your Secret or ConfigMap with the authorities to trust. Avoid the ca.crt that cert-manager writes.
# It is the root, which also admits the certificates of other intermediates, and can't be renewed without an outage.
authority:
  secret: ""
  configMap: ""
  item: ca.crt
# Beside the key: your Secret with tls.crt and tls.key, such as one from cert-manager and a public authority. Clients get this
# certificate at the further port 6380.
clientCertificateSecret: ""
# Adds the port 26379, at which anyone can ask for the master, as at a Redis Sentinel. It gives no access to data.
sentinel: false

# Adds the user admin, and removes anonymous access. Turning it off later undoes neither.
# Without it, clients need no login only in the networks that options.trust names.
requireLogin: true
# Rejects clients without TLS, whose passwords anyone on the path could read. Nodes always use TLS among themselves.
# The default is true. To upgrade a release that accepts such clients, set it, so that they aren't cut off by surprise.
requireTLS:
# Names for the certificates, besides those of the Service and the pod.
certificateNames: []
clusterDomain: cluster.local

# A user, setting or schedule that you drop from these values stays in the cluster.
users: {}
#  app:
#    role: write         # read, write, owner, monitor or admin
#    namespace: shop     # confines the user; optional, except for an owner. To lift that later, add the rule alldbs
#    rules: +keys        # optional: more rules of ACL SETUSER
#    secret: app-login   # optional: your own Secret, with the item password
removedUsers: []

# Settings of the cluster, such as `maxmemory: 2gb`.
settings: {}
# Settings of namespaces: maxmemory, maxmemory-policy, work-limit, reply-limit and keep-versions. The value `cluster` resets one.
namespaces: {}
#  "1":
#    maxmemory: 2gb
#    maxmemory-policy: allkeys-lru
# Options of each node, such as `hold-level: 12`.
options: {}

backup:
  # s3://bucket/prefix, file:///directory on one of extraVolumes, or off. Give credentials in envFrom or env.
  # Empty pods that can't list it wait, because it may have their data. To start anyway, add `start-empty: true` to options.
  # In a running cluster, add the credentials or the volume in an earlier upgrade.
  destination: ""
  # The cluster name that backups record, and that a restore follows. The default is options.cluster-name, or NAMESPACE.NAME.
  # Set it if a release in another Kubernetes cluster has the same default and destination.
  name: ""
  every: 1h
  keep: 48
  logLag: 1m

# Starts a new cluster from a backup. It has no effect on a cluster that exists, and applies again if all volumes are lost.
restore:
  from: ""
  # latest or a time, which need the log archive. "" also takes a snapshot file, one backup, or a destination without an archive.
  at: latest
  # Empty pods wait beside their own backups. To go on without restoring those, give the cluster ID that the pods name.
  ignoreBackupsOf: ""

# Pods run `raftnode check` instead of a node, and then idle. After enabling this, delete all pods together.
# Otherwise, the second node to stop waits for the first to return.
maintenance:
  enabled: false
  # This pod runs `raftnode recover --force-new-cluster` first.
  recover: ""
  # With a revision, it runs `raftnode recover --before REVISION` instead.
  before: ""
  # A recovery runs once for each ID. The default has `before` and Helm's revision, which is always 1 with `helm template` or Argo CD.
  id: ""

# How long a terminating pod keeps running while the majority depends on it.
safeStopSeconds: 86400

service:
  type: ClusterIP
  annotations: {}

# These two need the Prometheus Operator. The PodMonitor adds the user prometheus, and the job NAMESPACE/NAME.
podMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
# A ConfigMap for Grafana's sidecar.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# Admits only the nodes, pods of this namespace with the label NAME-client=true, and the peers in `from`, at the node's ports.
# List Prometheus there. The port of a sidecar needs a policy of its own.
networkPolicy:
  enabled: false
  from: []

# With create, the chart makes the account serviceAccountName, or NAME. Annotations can grant it access to a bucket.
serviceAccount:
  create: false
  annotations: {}

# Spreads the pods evenly over zones: preferred, required or off. Your own constraint for zones replaces it.
zoneSpread: preferred
# With required: the number of zones that the pods need, usually 3. Without it, they all share a zone if only that one has machines.
# While fewer zones have machines, each takes one pod, and the others stay pending.
minZones: 0

# Changes to the probes' timing, such as `failureThreshold: 900` for a large database that takes long to open.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}

# Further objects of the release. Each is a map or a text, and may use the template syntax.
# To keep braces for another tool, write {{ `{{ .password }}` }}.
extraObjects: []

# These go into the pods as they are. Other containers can see the node's process and its files.
sidecars: []
initContainers: []
env: []
envFrom: []
extraVolumes: []
extraVolumeMounts: []
podLabels: {}
podAnnotations: {}
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# By default, pods prefer different machines.
affinity: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
