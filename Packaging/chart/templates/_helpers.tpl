{{/* `helm upgrade --reuse-values` doesn't add a newer chart's defaults, so any value that 0.7 lacks may be missing. */}}

{{- define "raftnode.name" -}}
{{ .Values.fullnameOverride | default (print .Release.Name (ternary "" "-raftnode" (contains "raftnode" .Release.Name))) }}
{{- end }}

{{/* A StatefulSet's selector is immutable, and that of 0.6 has only this label. So its value tells releases apart. */}}
{{- define "raftnode.selector" -}}
app.kubernetes.io/name: {{ include "raftnode.name" . }}
{{- end }}

{{- define "raftnode.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  {{ include "raftnode.selector" . }}
{{- end }}

{{- define "raftnode.keySecret" -}}
{{ .Values.certificateSecret | default .Values.keySecret | default (print (include "raftnode.name" .) "-key") }}
{{- end }}

{{/* The trusted authorities as YAML: a reference to an item of a Secret or a ConfigMap. */}}
{{- define "raftnode.authority" -}}
{{- $item := (.Values.authority).item | default "ca.crt" }}
{{- if (.Values.authority).configMap -}}
configMap: {name: {{ quote .Values.authority.configMap }}, key: {{ quote $item }}}
{{- else if (.Values.authority).secret -}}
secret: {name: {{ quote .Values.authority.secret }}, key: {{ quote $item }}}
{{- else -}}
secret: {name: {{ include "raftnode.keySecret" . }}, key: ca.pem}
{{- end }}
{{- end }}

{{/* Empty unless the values name the authorities. */}}
{{- define "raftnode.hasAuthority" -}}
{{ if or (.Values.authority).secret (.Values.authority).configMap }}true{{ end }}
{{- end }}

{{/* Empty unless the values let clients connect without TLS. */}}
{{- define "raftnode.hasPlainClients" -}}
{{ if eq (toString .Values.requireTLS) "false" }}true{{ end }}
{{- end }}

{{/* Empty with `helm template` or Argo CD, where `lookup` returns nothing, not even an empty list. */}}
{{- define "raftnode.seesCluster" -}}
{{ if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* The mode of zoneSpread, which is off beside a constraint for zones in the values. */}}
{{- define "raftnode.zoneSpread" -}}
{{- $mode := include "raftnode.text" (dig "zoneSpread" "preferred" .Values.AsMap) }}
{{- range .Values.topologySpreadConstraints }}{{ if eq .topologyKey "topology.kubernetes.io/zone" }}{{ $mode = "off" }}{{ end }}{{ end }}
{{- $mode }}
{{- end }}

{{/* Values that work, but protect less than they seem to. Each warning is a line. */}}
{{- define "raftnode.warnings" -}}
{{- if and (eq (include "raftnode.zoneSpread" .) "required") (not .Values.minZones) }}
WARNING: zoneSpread=required lets all pods share a zone if only that one has machines. Set minZones.
{{- end }}
{{- end }}

{{/* The further ports for clients as YAML, by their names. */}}
{{- define "raftnode.clientPorts" -}}
{{- if .Values.clientCertificateSecret }}
tls: 6380
{{- end }}
{{- if .Values.sentinel }}
sentinel: 26379
{{- end }}
{{- end }}

{{- define "raftnode.serviceAccount" -}}
{{ .Values.serviceAccountName | default (ternary (include "raftnode.name" .) "" (eq (toString (.Values.serviceAccount).create) "true")) }}
{{- end }}

{{/* A size in whole mebibytes. Kubernetes rewrites 1.5Gi as 1536Mi, so the texts can't be compared. */}}
{{- define "raftnode.mebibytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "m" 0.001 }}
{{- $number := regexFind "^[0-9.]+" . }}
{{- divf (mulf $number (get $units (trimPrefix $number .))) 1048576 | floor | int64 }}
{{- end }}

{{- define "raftnode.job" -}}
{{ .Release.Namespace }}/{{ include "raftnode.name" . }}
{{- end }}

{{/* The addresses of a range of pods. Arguments: the name, the first ordinal, and the one after the last. */}}
{{- define "raftnode.addresses" -}}
{{- range $position, $ordinal := untilStep (index . 1) (int (index . 2)) 1 }}
{{- if $position }},{{ end }}{{ first $ }}-{{ $ordinal }}.$(DOMAIN):5000
{{- end }}
{{- end }}

{{/* A value as it was typed. YAML reads `off` as false, and Helm would print 1000000000 as 1e+09. */}}
{{- define "raftnode.text" -}}
{{ if kindIs "bool" . }}{{ ternary "on" "off" . }}{{ else if kindIs "string" . }}{{ trim . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* A value as one word in a node's files, which have quotes but no escapes. */}}
{{- define "raftnode.word" -}}
{{- $text := include "raftnode.text" . }}
{{- if or (regexMatch "[\r\n]" $text) (and (contains "'" $text) (contains "\"" $text)) }}
{{- fail (printf "the value %q can't contain a line break, or both kinds of quotes" $text) }}
{{- end }}
{{- if contains "'" $text }}"{{ $text }}"{{ else }}'{{ $text }}'{{ end }}
{{- end }}

{{/* All users as YAML, each with the name of its Secret. */}}
{{- define "raftnode.users" -}}
{{- $users := deepCopy (.Values.users | default dict) }}
{{- if .Values.requireLogin }}{{ $users = merge $users (dict "admin" (dict "role" "admin")) }}{{ end }}
{{- if .Values.podMonitor.enabled }}{{ $users = merge $users (dict "prometheus" (dict "role" "monitor")) }}{{ end }}
{{- range $name, $user := $users }}
{{- if not $user.secret }}
{{- $suffix := regexReplaceAll "[^a-z0-9]+" (lower $name) "-" | trimAll "-" }}
{{- $_ := merge $user (dict "secret" (printf "%s-user-%s" (include "raftnode.name" $) $suffix) "isGenerated" true) }}
{{- end }}
{{- end }}
{{- toYaml $users }}
{{- end }}

{{/* The Secrets to generate as YAML, each with the name of its user, or with "" for the key. */}}
{{- define "raftnode.generatedSecrets" -}}
{{- $secrets := dict }}
{{- if .Values.generateSecrets }}
{{- if not (or .Values.keySecret .Values.certificateSecret) }}{{ $_ := set $secrets (include "raftnode.keySecret" .) "" }}{{ end }}
{{- range $name, $user := include "raftnode.users" . | fromYaml }}
{{- if $user.isGenerated }}
{{- with get $secrets $user.secret }}
{{- fail (printf "the users %s and %s would share the Secret %s; set users.%s.secret" . $name $user.secret $name) }}
{{- end }}
{{- $_ := set $secrets $user.secret $name }}
{{- end }}
{{- end }}
{{- end }}
{{- toYaml $secrets }}
{{- end }}

{{/* The file of --provision. */}}
{{- define "raftnode.provision" -}}
{{- range $name, $user := include "raftnode.users" . | fromYaml }}
user add {{ $name }} --role {{ $user.role }} --password-file /run/raftnode/password-{{ $name }}
{{- if hasKey $user "namespace" }} --namespace {{ include "raftnode.word" $user.namespace }}{{ end }}
{{- with $user.rules }}
acl setuser {{ $name }}{{ range regexFindAll "\\S+" . -1 }} {{ include "raftnode.word" . }}{{ end }}
{{- end }}
{{- end }}
{{- range concat (.Values.removedUsers | default list) (ternary (list "default") list .Values.requireLogin) | uniq }}
user remove {{ . }}
{{- end }}
{{- range $name, $value := .Values.settings }}
config set {{ $name }} {{ include "raftnode.word" $value }}
{{- end }}
{{- range $namespace, $settings := .Values.namespaces }}
{{- range $name, $value := $settings }}
{{- if eq (include "raftnode.text" $value) "cluster" }}
config reset {{ $name }} --namespace={{ include "raftnode.word" $namespace }}
{{- else }}
config set {{ $name }} {{ include "raftnode.word" $value }} --namespace={{ include "raftnode.word" $namespace }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.backup }}
{{- if eq (include "raftnode.text" .destination) "off" }}
backup schedule off
{{- else if .destination }}
backup schedule {{ include "raftnode.word" .destination }} --every {{ include "raftnode.word" .every }} --keep {{ int .keep }} --log-lag {{ include "raftnode.word" .logLag }}
{{- end }}
{{- end }}
{{- end }}
