{{- include "castor.beside" . -}}
{{- range $group, $live := include "castor.unlisted" . | fromJson }}
{{- if ne (dig "metadata" "annotations" "helm.sh/resource-policy" "" $live) "keep" }}
{{- fail (printf "an earlier chart has installed %s, so Helm would delete it unchecked. First upgrade with it in broker.groups" $group) }}
{{- end }}
{{- end }}

{{- if not (include "castor.skipsChecks" .) }}
{{- with include "castor.guard" . | include "castor.lines" }}
{{- fail (printf "refused, and nothing has changed:\n%s\nTo go on at your own risk, add --set skipChecksInRevision=%d" . $.Release.Revision) }}
{{- end }}
{{- end }}

{{- with include "castor.ignored" . }}
{{- $hint := "\nTo remove a value of an earlier revision, use --reset-then-reuse-values --set NAME=null" }}
{{- if $.Values.strict }}{{ fail (print "strict refuses these values:\n" . (ternary $hint "" $.Release.IsUpgrade)) }}{{ end }}
{{- /* `helm template` prints no notes. */}}
{{- range splitList "\n" . }}
# WARNING: {{ . }}
{{- end }}
{{- end }}
