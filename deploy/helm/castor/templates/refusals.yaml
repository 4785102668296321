{{- include "castor.defaults" . -}}
{{- range $group, $live := include "castor.unlisted" . | fromJson }}
{{- if ne (dig "metadata" "annotations" "helm.sh/resource-policy" "" $live) "keep" }}
{{- fail (printf "an earlier chart has installed %s, so Helm would delete it unchecked. First upgrade with it in broker.groups" $group) }}
{{- end }}
{{- end }}

{{- if and .Values.skipChecksInRevision (not (include "castor.connected" .)) }}
# WARNING: skipChecksInRevision has no effect with `helm template`. A refusal prints a value for skipChecksFor.
{{- end }}

{{- with include "castor.ignored" . }}
{{- $hint := "\nTo remove a value of an earlier revision, use --reset-then-reuse-values --set NAME=null" }}
{{- $refused := list }}
{{- range splitList "\n" . }}
{{- /* A setting that only Apache RocketMQ needs does no harm, and some installers add globals to every chart. */}}
{{- $isHarmless := or (hasSuffix "has no effect in Castor." .) (hasPrefix "\"global\" " .) }}
{{- if or $.Values.strict (not $isHarmless) }}{{ $refused = append $refused . }}{{ end }}
{{- end }}
{{- with $refused }}{{ fail (print "these values are refused:\n" (join "\n" .) (ternary $hint "" $.Release.IsUpgrade)) }}{{ end }}
{{- /* `helm template` prints no notes. */}}
{{- range splitList "\n" . }}
# WARNING: {{ . }}
{{- end }}
{{- end }}
