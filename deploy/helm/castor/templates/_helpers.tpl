{{/*
A set is one StatefulSet with its companions. These templates take a dict with:
  root    the chart's context
  role    namesrv, controller or broker
  set     the role, or the name of a broker group
  ports   container ports by name
  config  keys that the chart derives
*/}}

{{- define "castor.name" -}}
{{- $name := printf "%s-%s" .root.Release.Name .set -}}
{{- if gt (len $name) 52 }}{{ fail (printf "%s is longer than the 52 characters of a StatefulSet name" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "castor.labels" -}}
app.kubernetes.io/name: castor
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .role }}
castor/set: {{ .set | quote }}
{{- end }}

{{- define "castor.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Lists host:port for each pod of a role, after its raft id if .ids is set. */}}
{{- define "castor.addresses" -}}
{{- $name := include "castor.name" . -}}
{{- range $i := until (int (index .root.Values .set).replicas) -}}
{{- if $i }};{{ end }}{{ if $.ids }}n{{ $i }}-{{ end -}}
{{ $name }}-{{ $i }}.{{ $name }}-pods.{{ include "castor.domain" $.root }}:{{ $.port }}
{{- end -}}
{{- end }}

{{- define "castor.nameServers" -}}
{{ include "castor.addresses" (dict "root" . "set" "namesrv" "port" 9876) }}
{{- end }}

{{/* The node port of a set. The replicas of a group have the following ones. */}}
{{- define "castor.nodePort" -}}
{{- $ports := .root.Values.outside.nodePorts | default dict -}}
{{ index $ports .set | required (printf "set outside.nodePorts.%s" .set) | int }}
{{- end }}

{{/* JSON escapes are valid in a properties file, and JSON prints large numbers without an exponent. */}}
{{- define "castor.properties" -}}
{{- $probes := dict "metricsExporterType" "PROM" "healthPort" 5556 -}}
{{- $users := include "castor.users" . | fromJson -}}
{{- range $key, $value := mergeOverwrite $probes $users .config (index .root.Values .role).config -}}
{{ $key }}={{ toRawJson $value | trimPrefix "\"" | trimSuffix "\"" }}
{{ end -}}
{{- end }}

{{/* Is not empty if a role's config has a password. Its file is then a Secret, and not a ConfigMap. */}}
{{- define "castor.confidential" -}}
{{- range $key, $_ := (index .root.Values .role).config -}}
{{- if regexMatch "(?i)^initAuthenticationUser$|credentials$|password$|secretKey$" $key }}true{{ end -}}
{{- end -}}
{{- end }}

{{/* The object that holds .file. */}}
{{- define "castor.configFile" -}}
{{- $confidential := include "castor.confidential" . -}}
apiVersion: v1
kind: {{ if $confidential }}Secret{{ else }}ConfigMap{{ end }}
metadata:
  name: {{ include "castor.name" . }}
  labels: {{- include "castor.labels" . | nindent 4 }}
{{ if $confidential }}stringData{{ else }}data{{ end }}:
  castor.conf: | {{- .file | nindent 4 }}
{{- end }}
