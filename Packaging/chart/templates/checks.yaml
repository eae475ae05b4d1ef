{{- /* Rejects what the schema can't: values that contradict each other, or the running cluster. */}}
{{- $name := include "raftnode.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $users := include "raftnode.users" . | fromYaml }}

{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "the name %q must start with a letter, and have at most 52 lowercase letters, digits and dashes; set fullnameOverride" $name) }}
{{- end }}
{{- if regexMatch "[:@][^/]*$" .Values.image.repository }}
{{- fail "image.repository contains a tag or digest; put that in image.tag, as TAG or TAG@DIGEST" }}
{{- end }}

{{- $variables := list }}
{{- range include "raftnode.env" . | fromYamlArray }}{{ $variables = append $variables .name }}{{ end }}
{{- range $option, $_ := .Values.options }}
{{- if has (print "RAFTNODE_" (upper $option | replace "-" "_")) $variables }}
{{- fail (printf "options.%s would have no effect, because the chart sets that option; see 'helm show values'" $option) }}
{{- end }}
{{- end }}
{{- range .Values.env }}
{{- if has .name $variables }}{{ fail (printf "env can't contain %s, because the chart sets that variable" .name) }}{{ end }}
{{- end }}

{{- range .Values.removedUsers }}
{{- if hasKey $users . }}{{ fail (printf "removedUsers has %s, but users, requireLogin or podMonitor adds that user" .) }}{{ end }}
{{- end }}
{{- if and .Values.requireLogin (ne (dig "admin" "role" "" $users) "admin") }}
{{- fail "with requireLogin, users.admin.role must be admin" }}
{{- end }}
{{- if and .Values.prometheusRule.enabled (not .Values.podMonitor.enabled) }}
{{- fail "prometheusRule needs podMonitor.enabled, because its alerts select that job" }}
{{- end }}
{{- if and .Values.certificateSecret (or .Values.keySecret .Values.certificateNames) }}
{{- fail "certificateSecret replaces keySecret and certificateNames; put the names into the certificate" }}
{{- end }}
{{- if and .Values.certificateSecret .Values.clientCertificateSecret }}
{{- fail "clientCertificateSecret needs a key for the nodes; with certificateSecret, clients get that certificate" }}
{{- end }}
{{- if and (include "raftnode.hasAuthority" .) (not .Values.certificateSecret) }}
{{- fail "authority needs certificateSecret; a key is its own authority" }}
{{- end }}
{{- if and .Values.certificateSecret (not (include "raftnode.hasAuthority" .)) }}
{{- fail (printf "certificateSecret needs authority.configMap or authority.secret, because every certificate of the trusted authority gets full access; if ca.crt of the Secret signs only for this cluster, set authority.secret=%s" .Values.certificateSecret) }}
{{- end }}
{{- if and (.Values.authority).secret (.Values.authority).configMap }}
{{- fail "set only one of authority.secret and authority.configMap" }}
{{- end }}
{{- if and .Values.minZones (ne (include "raftnode.zoneSpread" .) "required") }}
{{- fail "minZones needs zoneSpread=required; in your own constraint for zones, set minDomains" }}
{{- end }}
{{- if and (.Values.serviceAccount).annotations (not .Values.serviceAccount.create) }}
{{- fail "serviceAccount.annotations needs serviceAccount.create" }}
{{- end }}
{{- if and .Values.podMonitor.enabled (not .Values.certificateSecret) }}
{{- with lookup "v1" "Secret" .Release.Namespace (include "raftnode.keySecret" .) }}
{{- if not (hasKey .data "ca.pem") }}
{{- fail (printf "podMonitor needs the item ca.pem in the Secret %s; 'raftnode key authority cluster.key' prints it" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- with .Values.maintenance }}
{{- if and .recover (not .enabled) }}
{{- fail "maintenance.recover needs maintenance.enabled; clear it when you leave maintenance" }}
{{- else if and .before (not .recover) }}
{{- fail "maintenance.before needs the name of a pod in maintenance.recover" }}
{{- else if and .recover (not (regexMatch (printf "^%s-[0-%d]$" $name (sub $replicas 1)) .recover)) }}
{{- fail (printf "maintenance.recover is %q, but the pods are %s-0 to %s-%d" .recover $name $name (sub $replicas 1)) }}
{{- end }}
{{- end }}

{{- /* The claims tell the size even after `helm uninstall`. */}}
{{- range untilStep 1 (ternary 7 1 (eq $replicas 1)) 1 }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}
{{- fail (printf "replicas can't go below 3, because the claim %s belongs to a larger cluster; restore a backup into a new release instead" .metadata.name) }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $size := $claim.resources.requests.storage }}
{{- $site := "main" }}
{{- range (first .spec.template.spec.containers).env }}{{ if eq .name "RAFTNODE_SITE" }}{{ $site = .value }}{{ end }}{{ end }}
{{- if ne $site ($.Values.site | default "main") }}
{{- fail (printf "a member can't change its site; keep site=%s, and install another release for another site" $site) }}
{{- end }}
{{- $isResized := ne (include "raftnode.mebibytes" $size) (include "raftnode.mebibytes" $.Values.storage.size) }}
{{- if or $isResized (ne (get $claim "storageClassName") ($.Values.storage.className | default "")) }}
{{- fail (printf "Kubernetes can't change a StatefulSet's storage; keep storage.size=%s and storage.className=%q, or follow 'Growing the volumes' in the manual" $size (get $claim "storageClassName")) }}
{{- end }}
{{- if and (not (dig "annotations" "meta.helm.sh/release-name" "" .metadata)) (or $.Values.requireLogin (ne $replicas (int .spec.replicas))) }}
{{- fail (printf "to adopt the running cluster with its clients and members, set requireLogin=false and replicas=%d; you can change both afterwards" (int .spec.replicas)) }}
{{- end }}
{{- range (first .spec.template.spec.containers).env }}
{{- if and (eq .name "RAFTNODE_PLAIN_CLIENTS") (eq (toString .value) "all") (not (kindIs "bool" $.Values.requireTLS)) }}
{{- fail "the running pods accept clients without TLS, which the chart now rejects by default; set requireTLS=true once all clients use TLS, or requireTLS=false until then" }}
{{- end }}
{{- end }}
{{- if and $.Values.maintenance.recover (not (first .spec.template.spec.containers).command) }}
{{- fail "all nodes must stop before maintenance.recover; upgrade with only maintenance.enabled first" }}
{{- end }}
{{- end }}
