{{- include "castor.defaults" . -}}
{{- define "castor.podMonitor" -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .root.Release.Name }}
  labels: {{ .values.labels | default dict | toJson }}
spec:
  # The alert rules need a job name that starts with "castor".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: castor
      app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: node}
{{- end }}

{{- define "castor.prometheusRule" -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  labels: {{ .values.labels | default .root.Values.podMonitor.labels | default dict | toJson }}
spec: {{ .root.Files.Get "files/alerts.yml" | fromYaml | toJson }}
{{- end }}

{{- define "castor.dashboards" -}}
apiVersion: v1
kind: ConfigMap
metadata:
  labels: {grafana_dashboard: "1"}
data:
  {{- range $path, $text := .root.Files.Glob "files/dashboards/*.json" }}
  castor-{{ base $path }}: {{ toString $text | toJson }}
  {{- end }}
{{- end }}

{{- $objects := dict "podMonitor" (list "podMonitor") "alerts" (list "prometheusRule") "dashboards" (list "config" "dashboards") }}
{{- range $role, $object := $objects }}
{{- if (index $.Values $role).enabled }}
{{- $set := dict "root" $ "role" $role "set" $role }}
{{- include "castor.load" $set }}
{{- include "castor.object" (prepend $object $set) }}
{{- end }}
{{- end }}
