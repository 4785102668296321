{{- include "castor.beside" . -}}
{{- /* The hooks that ask the running cluster. A rollback runs the hook of the revision to which it leads. */}}

{{- define "castor.wantedFiles" -}}
apiVersion: v1
kind: Secret
stringData:
  castor.conf: {{ (first .sets).file | toJson }}
  {{- range .sets }}
  {{- $lines := list }}
  {{- $known := dict }}
  {{- range $key, $value := .settings }}
  {{- if not (kindIs "map" $value) }}
  {{- $lines = append $lines (print $key "=" $value "\n") }}
  {{- $_ := set $known $key $value }}
  {{- end }}
  {{- end }}
  {{ quote .set }}: {{ ternary (toJson $known) (join "" $lines) (eq .role "proxy") | toJson }}
  {{- end }}
{{- end }}

{{- $files := dict "root" $ "role" "hooks" "set" "check" "annotations" (dict
  "helm.sh/hook" "pre-upgrade,pre-rollback"
  "helm.sh/hook-weight" "-1"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
{{- include "castor.load" $files }}
{{- include "castor.servers" $files }}
{{- /* No group has a dot in its name, so this hook cannot replace the Secret of one. */}}
{{- $_ := set $files "name" (print $files.name ".files") }}
{{- include "castor.object" (list $files "config" "wantedFiles") }}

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

{{- $overrides := dict "rollback" "add --no-hooks" }}
{{- if not (include "castor.skipsChecks" $) }}
  {{- /* The refused upgrade uses up this revision. */}}
  {{- $_ := set $overrides "upgrade" (print "add --set skipChecksInRevision=" (add1 .Release.Revision)) }}
{{- end }}
{{- range $change, $override := $overrides }}
{{- include "castor.hook" (dict "root" $ "role" "hooks" "set" $change "events" (print "pre-" $change)
  "script" ($.Files.Get "scripts/check.sh") "args" $args "earlyConfig" $files.name
  "env" (dict "SIZES" (join " " $sizes) "OVERRIDE" $override)) }}
{{- end }}
