{{- include "castor.defaults" . -}}
{{- define "castor.definitions" -}}
{{- $definitions := .values.definitions -}}
apiVersion: v1
kind: ConfigMap
data:
  definitions.yaml: {{ kindIs "string" $definitions | ternary $definitions (toYaml $definitions) | toJson }}
{{- end }}

{{- if (.Values.apply).definitions }}
{{- $set := dict "root" $ "role" "apply" "set" "apply" "events" "post-install,post-upgrade" "weight" "1"
  "args" .Values.broker.groups "script" (.Files.Get "scripts/apply.sh")
  "env" (dict "CLUSTER" .Values.clusterName "UNCHECKED" (include "castor.skipsChecks" $)) }}
{{- include "castor.load" $set }}
{{- include "castor.object" (list $set "config" "definitions") }}
{{- $_ := set $set "volumes" (dict "definitions" (dict "configMap" (dict "name" $set.name))) }}
{{- with $set.values.passwordsSecret }}
{{- $_ := set $set.volumes "passwords" (dict "secret" (dict "secretName" . "defaultMode" 288)) }}
{{- end }}
{{- if include "castor.connected" $ }}
{{- include "castor.hook" $set }}
{{- else }}
{{- /* Other tools may run no hooks. They start this Job whenever the definitions give it a new name. */}}
{{- include "castor.tool" $set }}
{{- $_ := set $set.env "CHECKSUM" (toJson $set.values.definitions | sha256sum) }}
{{- include "castor.object" (list $set "job") }}
{{- end }}
{{- end }}
