{{/* What the nodes' pods share with those of `helm test` and of the Job. */}}
{{- define "raftnode.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "raftnode.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (include "raftnode.text" (.Values.image.tag | default .Chart.AppVersion)) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "raftnode.keyVolumes" -}}
- name: key
  secret:
    secretName: {{ include "raftnode.keySecret" . }}
    defaultMode: 288 # 0440
{{- if include "raftnode.hasAuthority" . }}
- name: raftnode-authority
  projected:
    defaultMode: 288
    sources:
      {{- range $kind, $source := include "raftnode.authority" . | fromYaml }}
      - {{ $kind }}: {name: {{ quote $source.name }}, items: [{key: {{ quote $source.key }}, path: ca.crt}]}
      {{- end }}
{{- end }}
{{- end }}

{{- define "raftnode.keyMounts" -}}
- {name: key, mountPath: /run/cluster, readOnly: true}
{{- if include "raftnode.hasAuthority" . }}
- {name: raftnode-authority, mountPath: /run/authority, readOnly: true}
{{- end }}
{{- end }}

{{- define "raftnode.keyEnv" -}}
{{- if .Values.certificateSecret -}}
- name: RAFTNODE_CERTIFICATE
  value: /run/cluster/tls.crt
- name: RAFTNODE_CERTIFICATE_KEY
  value: /run/cluster/tls.key
- name: RAFTNODE_AUTHORITY
  value: /run/authority/ca.crt
{{- else -}}
- name: RAFTNODE_KEY
  value: /run/cluster/cluster.key
{{- end }}
{{- end }}

{{/* From three replicas on, nothing here depends on their number, so scaling restarts no pod. */}}
{{- define "raftnode.env" -}}
{{- $name := include "raftnode.name" . }}
{{- $permanent := int (min .Values.replicas 3) }}
{{- $names := list "$(POD_IP)" }}
{{- range $host := list $name (printf "$(POD).%s-peers" $name) }}
{{- range list "" ".$(NAMESPACE)" ".$(NAMESPACE).svc" (print ".$(NAMESPACE).svc." $.Values.clusterDomain) }}
{{- $names = append $names (print $host .) }}
{{- end }}
{{- end -}}
- name: POD
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- name: NAMESPACE
  valueFrom:
    fieldRef: {fieldPath: metadata.namespace}
- name: POD_IP
  valueFrom:
    fieldRef: {fieldPath: status.podIP}
- name: DOMAIN
  value: {{ .Values.podDomain | default (print $name "-peers.$(NAMESPACE).svc") }}
- name: RAFTNODE_IP
  value: $(POD).$(DOMAIN):5000
- name: RAFTNODE_PEERS
  value: {{ include "raftnode.addresses" (list $name 0 $permanent) }}
# If the pods above lose their volumes, they look here for survivors before they bootstrap.
- name: RAFTNODE_OTHER_PEERS
  value: {{ include "raftnode.addresses" (list $name $permanent 7) }}
{{- with .Values.site }}
- name: RAFTNODE_SITE
  value: {{ quote . }}
{{- end }}
{{- with .Values.join }}
- name: RAFTNODE_JOIN
  value: {{ join "," . | quote }}
{{- end }}
- name: RAFTNODE_STORE
  value: database
- name: RAFTNODE_VOLUME
  value: /var/lib/raftnode/data
# Imports and exports need temporary files, and only the volume can be written.
- name: TMPDIR
  value: /var/lib/raftnode
{{ include "raftnode.keyEnv" . }}
{{- if not .Values.certificateSecret }}
- name: RAFTNODE_CERTIFICATE_NAMES
  value: {{ concat $names (.Values.certificateNames | default list) | join "," | quote }}
{{- end }}
{{- if .Values.clientCertificateSecret }}
- name: RAFTNODE_CERTIFICATE
  value: /run/clients/tls.crt
- name: RAFTNODE_CERTIFICATE_KEY
  value: /run/clients/tls.key
{{- end }}
{{- range $port, $number := include "raftnode.clientPorts" . | fromYaml }}
- name: RAFTNODE_{{ upper $port }}_PORT
  value: {{ quote $number }}
{{- end }}
- name: RAFTNODE_PLAIN_CLIENTS
  value: {{ if include "raftnode.hasPlainClients" . }}all{{ else }}none{{ end }}
- name: RAFTNODE_ELASTIC
  value: "true"
- name: RAFTNODE_SAFE_STOP
  value: {{ int .Values.safeStopSeconds }}s
{{- range $option, $value := dict "listen" "0.0.0.0:5000" "auto-replace" "true" "bootstrap-wait" "5s" "remove-dead-after" "30s" }}
{{- if not (hasKey ($.Values.options | default dict) $option) }}
- name: RAFTNODE_{{ upper $option | replace "-" "_" }}
  value: {{ quote $value }}
{{- end }}
{{- end }}
- name: RAFTNODE_CONFIG
  value: /run/raftnode/options
- name: RAFTNODE_PROVISION
  value: /run/raftnode/provision
{{- if or .Values.backup.name (not (hasKey (.Values.options | default dict) "cluster-name")) }}
# Not --cluster-name, which a node stores. After a rollback to a revision without it, the node would refuse its volume.
- name: RAFTNODE_BACKUP_NAME
  value: {{ .Values.backup.name | default (print "$(NAMESPACE)." $name) | quote }}
{{- end }}
{{- with .Values.restore.ignoreBackupsOf }}
- name: RAFTNODE_IGNORE_BACKUPS_OF
  value: {{ quote . }}
{{- end }}
{{- if .Values.restore.from }}
- name: RAFTNODE_RESTORE_FROM
  value: {{ quote .Values.restore.from }}
- name: RAFTNODE_RESTORE_AT
  value: {{ quote .Values.restore.at }}
{{- end }}
{{- end }}

{{- define "raftnode.probes" -}}
# A node listens once it has opened its database.
startupProbe:
  httpGet: {path: /livez, port: raftnode, scheme: HTTPS}
  {{- include "raftnode.timing" (list .Values.startupProbe "periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300, terminationGracePeriodSeconds: 30") }}
# Not /readyz: without a majority, restarts only make it worse.
livenessProbe:
  httpGet: {path: /livez, port: raftnode, scheme: HTTPS}
  {{- include "raftnode.timing" (list .Values.livenessProbe "timeoutSeconds: 5, failureThreshold: 6, terminationGracePeriodSeconds: 30") }}
readinessProbe:
  httpGet: {path: /readyz, port: raftnode, scheme: HTTPS}
  {{- include "raftnode.timing" (list .Values.readinessProbe "periodSeconds: 2, timeoutSeconds: 2") }}
{{- end }}

{{/* The fields of a probe. Arguments: those of the values, and the defaults. */}}
{{- define "raftnode.timing" -}}
{{- mergeOverwrite (printf "{%s}" (last .) | fromYaml) (first . | default dict) | toYaml | nindent 2 }}
{{- end }}

{{- define "raftnode.spread" -}}
{{- $constraints := .Values.topologySpreadConstraints | default list }}
{{- $mode := include "raftnode.zoneSpread" . }}
{{- if ne $mode "off" }}
{{- $action := ternary "DoNotSchedule" "ScheduleAnyway" (eq $mode "required") }}
{{- $selector := dict "matchLabels" (include "raftnode.selector" . | fromYaml) }}
{{- $zones := dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" $action "labelSelector" $selector }}
{{- with .Values.minZones }}{{ $_ := set $zones "minDomains" (int .) }}{{ end }}
{{- $constraints = append $constraints $zones }}
{{- end }}
{{- with $constraints }}{{ dict "topologySpreadConstraints" . | toYaml }}{{ end }}
{{- end }}

{{/* A rollback brings this script back, with its ID. The ID is a variable, because the image may be older than that option. */}}
{{- define "raftnode.maintenance" -}}
{{- $id := print "revision-" .Release.Revision }}
{{- with .Values.maintenance.before }}{{ $id = print $id "-before-" (include "raftnode.text" .) }}{{ end }}
{{- $id = include "raftnode.text" (.Values.maintenance.id | default $id) -}}
command:
  - sh
  - -c
  - |
    {{- with .Values.maintenance }}
    {{- if .recover }}
    if [ "$POD" = {{ .recover }} ]; then
      export RAFTNODE_RECOVERY_ID={{ $id }}
      raftnode recover {{ with .before }}--before {{ include "raftnode.text" . }}{{ else }}--force-new-cluster{{ end }} --volume "$RAFTNODE_VOLUME" --yes && echo "Recovered $POD."
    fi
    {{- end }}
    {{- end }}
    raftnode check "$RAFTNODE_VOLUME"
    echo "In maintenance: no node runs in $POD."
    exec sleep infinity
{{- end }}
