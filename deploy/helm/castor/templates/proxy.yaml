{{- include "castor.defaults" . -}}
{{- define "castor.role.proxy" -}}
ports: {grpc: 8081, remoting: 8080}
config:
  namesrvAddr: {{ include "castor.nameServers" .root | quote }}
  remotingAccessAddr: {{ printf "%s.%s" .name (include "castor.domain" .root) | quote }}
  rocketMQClusterName: {{ toJson .root.Values.clusterName }}
  proxyClusterName: {{ toJson .root.Values.clusterName }}
{{- end }}

{{- define "castor.deployment" -}}
apiVersion: apps/v1
kind: Deployment
spec:
  replicas: {{ int .values.replicas }}
  # A single proxy must wait for its successor. Several must not: with required anti-affinity there
  # may be no node for an additional pod.
  strategy:
    rollingUpdate: {maxUnavailable: {{ min 1 (sub .values.replicas 1) }}, maxSurge: 1}
  selector:
    matchLabels: {{- include "castor.labels" . | nindent 6 }}
  template: {{- include "castor.serverPod" . | nindent 4 }}
{{- end }}

{{- if .Values.proxy.replicas }}
{{- $set := dict "root" $ "role" "proxy" "set" "proxy" }}
{{- include "castor.server" $set }}
{{- range list "config" "service" "podDisruptionBudget" "deployment" }}
{{- include "castor.object" (list $set .) }}
{{- end }}
{{- end }}
