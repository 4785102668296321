{{- include "castor.defaults" . -}}
{{- define "castor.console" -}}
apiVersion: apps/v1
kind: Deployment
spec:
  # The console keeps its sessions in memory.
  replicas: 1
  selector:
    matchLabels: {{- include "castor.labels" . | nindent 6 }}
  template: {{- include "castor.toolPod" . | nindent 4 }}
{{- end }}

{{- if (.Values.console).enabled }}
{{- $set := dict "root" $ "role" "console" "set" "console" "ports" (dict "web" 8082) "script" `exec castor console "$@"` }}
{{- include "castor.tool" $set }}
{{- $args := list "-listen=:8082" (printf "-label=%s/%s" .Release.Namespace .Release.Name) }}
{{- range concat (include "castor.serviceNames" (list $ "console") | fromYamlArray) ($set.values.hosts | default list) }}
  {{- $args = append $args (print "-host=" .) }}
{{- end }}
{{- if not (include "castor.closed" $set.broker) }}{{ $args = append $args "-open" }}{{ end }}
{{- $page := dict "path" "/assets/icon.svg" "port" "web" }}
{{- if .Values.tlsSecret }}
  {{- $args = concat $args (list "-cert=/home/rocketmq/certificate/tls.crt" "-key=/home/rocketmq/certificate/tls.key") }}
  {{- $_ := set $page "scheme" "HTTPS" }}
{{- end }}
{{- $_ := set $set "args" $args }}
{{- $_ := set $set "container" (dict
  "ports" (list (dict "name" "web" "containerPort" 8082))
  "readinessProbe" (dict "httpGet" $page "timeoutSeconds" 5)) }}
{{- include "castor.object" (list $set "service") }}
{{- include "castor.object" (list $set "deployment" "console") }}
{{- end }}
