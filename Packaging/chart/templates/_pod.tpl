{{/* What the nodes' pods share with the pod of `helm test`. */}}
{{- define "raftnode.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" }}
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

{{- define "raftnode.keyVolume" -}}
- name: key
  secret:
    secretName: {{ include "raftnode.keySecret" . }}
    defaultMode: 288 # 0440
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
  value: {{ $name }}-peers.$(NAMESPACE).svc
- name: RAFTNODE_IP
  value: $(POD).$(DOMAIN):5000
- name: RAFTNODE_PEERS
  value: {{ include "raftnode.addresses" (list $name 0 $permanent) }}
# If the pods above lose their volumes, they look here for survivors before they bootstrap.
- name: RAFTNODE_OTHER_PEERS
  value: {{ include "raftnode.addresses" (list $name $permanent 7) }}
- name: RAFTNODE_STORE
  value: database
- name: RAFTNODE_VOLUME
  value: /var/lib/raftnode/data
# Imports and exports need temporary files, and only the volume can be written.
- name: TMPDIR
  value: /var/lib/raftnode
- name: RAFTNODE_KEY
  value: /run/cluster/cluster.key
- name: RAFTNODE_CERTIFICATE_NAMES
  value: {{ concat $names (.Values.certificateNames | default list) | join "," | quote }}
- name: RAFTNODE_PLAIN_CLIENTS
  value: {{ ternary "none" "all" .Values.requireTLS }}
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
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 300
  terminationGracePeriodSeconds: 30
# Not /readyz: without a majority, restarts only make it worse.
livenessProbe:
  httpGet: {path: /livez, port: raftnode, scheme: HTTPS}
  timeoutSeconds: 5
  failureThreshold: 6
  terminationGracePeriodSeconds: 30
readinessProbe:
  httpGet: {path: /readyz, port: raftnode, scheme: HTTPS}
  periodSeconds: 2
  timeoutSeconds: 2
{{- end }}

{{- define "raftnode.maintenance" -}}
command:
  - sh
  - -c
  - |
    {{- if .recover }}
    if [ "$POD" = {{ .recover }} ]; then
      raftnode recover {{ with .before }}--before {{ include "raftnode.text" . }}{{ else }}--force-new-cluster{{ end }} --volume "$RAFTNODE_VOLUME" --yes && echo "Recovered $POD."
    fi
    {{- end }}
    raftnode check "$RAFTNODE_VOLUME"
    echo "In maintenance: no node runs in $POD."
    exec sleep infinity
{{- end }}
