{{- include "castor.defaults" . -}}
{{- /* The hooks that ask the running cluster. A rollback runs the hook of the revision to which it leads. */}}

{{- /* The settings and the pod of each set, for `castor kube check`. No tool removes a key of stringData. */}}
{{- define "castor.record" -}}
apiVersion: v1
kind: Secret
data:
  castor.conf: {{ (first .sets).file | b64enc }}
  {{- if and (.root.Values.backup).schedule (not .root.Values.backup.existingClaim) }}
  backup.claim: {{ print .root.Release.Name "-backup" | b64enc }}
  {{- end }}
  {{- range .sets }}{{ if .values.replicas }}
  {{- $lines := list }}
  {{- $known := dict }}
  {{- range $key, $value := .settings }}
  {{- if not (kindIs "map" $value) }}
  {{- $lines = append $lines (print $key "=" $value "\n") }}
  {{- $_ := set $known $key $value }}
  {{- end }}
  {{- end }}
  {{ quote .set }}: {{ ternary (toJson $known) (join "" $lines) (eq .role "proxy") | b64enc }}
  {{ .set }}.pod: {{ merge (dict "issuer" $.issuer) .pod | toJson | b64enc }}
  {{- end }}{{ end }}
{{- end }}

{{- /* A sync stores its record, and the hook of the next one mounts it. No group has a dot in its name. */}}
{{- $issuer := (.Values.certManager).issuerRef | default dict }}
{{- $last := dict "root" $ "role" "record" "set" "check.last" "issuer" (ternary "" (print ($issuer.kind | default "Issuer") "/" $issuer.name) (empty $issuer)) }}
{{- include "castor.load" $last }}
{{- include "castor.servers" $last }}
{{- include "castor.object" (list $last "config" "record") }}

{{- $files := merge (dict "role" "hooks" "set" "check") (pick $last "root" "sets" "issuer") }}
{{- $_ := set $files "annotations" (dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-weight" "-1"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
{{- include "castor.load" $files }}
{{- include "castor.object" (list (set $files "name" (print $files.name ".files")) "config" "record") }}

{{- /* An earlier chart has left no record, so Helm makes one from the objects in Kubernetes. */}}
{{- $records := dict "upgrade" $last.name "rollback" $last.name }}
{{- $found := dict "name" (print $files.name ".found") "sets" list "issuer" "" }}
{{- range ternary $last.sets list (empty (lookup "v1" "Secret" .Release.Namespace $last.name)) }}
  {{- $set := pick . "root" "role" "set" "name" "values" }}
  {{- with lookup "apps/v1" (ternary "Deployment" "StatefulSet" (eq .role "proxy")) $.Release.Namespace .name }}
    {{- $_ := set $set "pod" .spec.template.spec }}
    {{- $secret := not (first $set.pod.volumes).configMap }}
    {{- $file := dig "data" "castor.conf" "" (lookup "v1" (ternary "Secret" "ConfigMap" $secret) $.Release.Namespace $set.name) }}
    {{- $_ := set $set "file" (ternary (b64dec $file) $file $secret) }}
    {{- $_ := set $set "settings" (include "castor.settings" $set | fromJson) }}
    {{- if $file }}{{ $_ := set $found "sets" (append $found.sets $set) }}{{ end }}
  {{- end }}
{{- end }}
{{- if $found.sets }}
  {{- $issued := dig "metadata" "annotations" dict (and $issuer (lookup "v1" "Secret" .Release.Namespace .Values.tlsSecret)) }}
  {{- $_ := set $found "issuer" (print (get $issued "cert-manager.io/issuer-kind" | default "Issuer") "/" (get $issued "cert-manager.io/issuer-name")) }}
  {{- $_ := set $records "upgrade" $found.name }}
  {{- include "castor.object" (list (merge $found (pick $files "root" "role" "set" "merges" "annotations")) "config" "record") }}
{{- end }}

{{- $groups := list }}
{{- $sizes := list }}
{{- $args := list }}
{{- range $files.sets }}
  {{- $size := printf "%s=%d" .set (int .values.replicas) }}
  {{- $sizes = append $sizes $size }}
  {{- if eq .role "broker" }}{{ $groups = append $groups $size }}{{ end }}
  {{- if deepEqual (first .pod.containers).env (first (first $files.sets).pod.containers).env }}
    {{- $args = append $args (print "-env=" .set) }}
  {{- end }}
  {{- if .values.replicas }}{{ $args = append $args (printf "-config=%s=/home/rocketmq/conf/%s" .set .set) }}{{ end }}
{{- end }}
{{- $args = concat $args (list
  (print "-groups=" (join "," $groups))
  (print "-controllers=" .Values.controller.replicas)
  (print "-namesrvs=" .Values.namesrv.replicas)
  (print "-proxies=" (int .Values.proxy.replicas))
  (print "-cluster=" (first $files.sets).settings.brokerClusterName)) }}

{{- $secrets := omit (include "castor.secrets" (first $files.sets) | fromJson) "key" }}
{{- if $issuer }}{{ $_ := unset $secrets "certificate" }}{{ end }}
{{- $generated := include "castor.generated" . | fromJson }}
{{- $needed := list }}
{{- $enforced := list }}
{{- range $folder, $name := $secrets }}
  {{- $mode := ternary $.Values.tlsMode $.Values.clusterAuthMode (eq $folder "certificate") | default "" }}
  {{- if not (hasKey $generated $folder) }}
    {{- $needed = append $needed (print $folder "=" $name) }}
  {{- else if ne $mode "permissive" }}
    {{- $enforced = append $enforced $folder }}
  {{- end }}
{{- end }}
{{- /* The values of a dependency are below its name. */}}
{{- $path := splitList "/charts/" (dir .Template.BasePath) | rest }}
{{- $overrides := dict "upgrade" "" }}
{{- if include "castor.connected" $ }}
  {{- /* The refused upgrade uses up this revision. */}}
  {{- $revision := printf "add --set %s=%d" (append $path "skipChecksInRevision" | join ".") (add1 .Release.Revision) }}
  {{- $overrides = dict "rollback" "add --no-hooks" "upgrade" $revision }}
{{- end }}
{{- if include "castor.skipsChecks" $ }}{{ $_ := unset $overrides "upgrade" }}{{ end }}
{{- range $change, $override := $overrides }}
{{- include "castor.hook" (dict "root" $ "role" "hooks" "set" $change "events" (print "pre-" $change)
  "script" ($.Files.Get "scripts/check.sh") "args" $args "earlyConfig" $files.name
  "volumes" (dict "last" (dict "secret" (dict "secretName" (get $records $change) "optional" true)))
  "env" (dict "SIZES" (join " " $sizes) "SECRETS" (join " " $needed) "OVERRIDE" $override
    "ENFORCED" (join " " $enforced) "OPEN_KEY" (append $path "open" | join ".")
    "SKIP_KEY" (append $path "skipChecksFor" | join ".") "SKIP" ($.Values.skipChecksFor | default ""))) }}
{{- end }}
