{{- /*
The Secrets are hooks, which Helm creates but doesn't manage. Otherwise, a rollback would bring back a replaced key or
password, and `helm uninstall` would leave the volumes without their credentials.
*/}}
{{- if .Values.generateSecrets }}
{{- $secrets := dict }}
{{- if not .Values.keySecret }}
{{- $authority := genCAWithKey "raftnode cluster" 7300 (genPrivateKey "ecdsa") }}
{{- $_ := set $secrets (include "raftnode.keySecret" .) (dict "cluster.key" (print $authority.Key $authority.Cert) "ca.pem" $authority.Cert) }}
{{- end }}
{{- range $name, $user := include "raftnode.users" . | fromYaml }}
{{- if $user.isGenerated }}
{{- with get $secrets $user.secret }}
{{- fail (printf "the users %s and %s would share the Secret %s; set users.%s.secret" .username $name $user.secret $name) }}
{{- end }}
{{- $_ := set $secrets $user.secret (dict "username" $name "password" (randAlphaNum 32)) }}
{{- end }}
{{- end }}
{{- range $name, $items := $secrets }}
{{- if not (lookup "v1" "Secret" $.Release.Namespace $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "raftnode.metadata" $ | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # The default policy would delete an existing Secret.
    helm.sh/hook-delete-policy: hook-failed
data:
  {{- range $item, $content := $items }}
  {{ $item }}: {{ b64enc $content | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
