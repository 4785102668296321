{{/*
A set is a role, a broker group or a tool, with all its objects. Most templates take its dict:
  root    the chart's context
  role    the key of its values, such as broker or console
  set     the role, or the name of a broker group or a hook
castor.load adds:
  name    the name of its objects
  values  those of the role, and over them those of the group
  merges  the values of `merge` that apply, the most general first
castor.server adds:
  ports   container ports by name
  file    the configuration file

--reuse-values brings no defaults from a newer chart, so a value that a release lacked may be nil.
*/}}
{{- define "castor.load" -}}
{{- if and (has .set .root.Values.broker.groups) (not (has .role (list "broker" "hooks"))) -}}
{{- fail (printf "the objects of %s would have the names of the broker group %s" .role .set) -}}
{{- end -}}
{{- $role := index .root.Values .role | default dict -}}
{{- $group := and (eq .role "broker") (get ($role.perGroup | default dict) .set) | default dict -}}
{{- $_ := set . "name" (include "castor.name" .) -}}
{{- $_ := set . "values" (omit $role "merge" "perGroup" | deepCopy) -}}
{{- include "castor.merge" (list .values (omit $group "merge")) -}}
{{- $_ := set . "merges" (list .root.Values.merge $role.merge $group.merge | compact) -}}
{{- end }}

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
{{ .Values.beside | default (include "castor.addresses" (dict "root" . "set" "namesrv" "port" 9876)) }}
{{- end }}

{{/* Completes the values. Every file that prints objects begins with it. */}}
{{- define "castor.defaults" -}}
{{- include "castor.nameSecrets" . -}}
{{- include "castor.beside" . -}}
{{- end }}

{{/* Replaces the defaults that do not fit beside Apache RocketMQ. */}}
{{- define "castor.beside" -}}
{{- with $all := and .Values.beside .Values -}}
  {{- if ($all.outside).host }}{{ fail "outside.host needs Castor's name servers, so it does not work with beside" }}{{ end -}}
  {{- if (include "castor.generated" $ | fromJson).users -}}
    {{- fail "with beside, give usersSecret with a super user of Apache's cluster, or open=true if that has no users" -}}
  {{- end -}}
  {{- if eq $all.clusterName "DefaultCluster" }}{{ $_ := set $all "clusterName" "Castor" }}{{ end -}}
  {{- if eq (join "," $all.broker.groups) "broker-a" }}{{ $_ := set $all.broker "groups" (list "castor-a") }}{{ end -}}
  {{- if has "broker-a" $all.broker.groups }}{{ fail "with beside, name the groups castor-a, castor-b and so on" }}{{ end -}}
  {{- if ne ($all.clusterAuthMode | default "") "permissive" }}{{ $_ := set $all "clusterAuthMode" "inbound" }}{{ end -}}
  {{- $_ := set $all "tlsMode" "permissive" -}}
{{- end -}}
{{- end }}

{{/* The node port of a set. The replicas of a group have the following ones. */}}
{{- define "castor.nodePort" -}}
{{- $ports := .root.Values.outside.nodePorts | default dict -}}
{{ index $ports .set | required (printf "set outside.nodePorts.%s" .set) | int }}
{{- end }}

{{/* JSON prints large numbers without an exponent, and its escapes are valid in a properties file. */}}
{{- define "castor.text" -}}
{{ toRawJson . | trimPrefix "\"" | trimSuffix "\"" }}
{{- end }}

{{- define "castor.image" -}}
{{- $image := .root.Values.image -}}
{{- required "set image.repository to your build of the Dockerfile" $image.repository }}:
{{- include "castor.text" (.values.imageTag | default $image.tag | default .root.Chart.AppVersion) -}}
{{- end }}

{{- define "castor.zoneLabel" -}}
{{ (.Values.zones).label | default "topology.kubernetes.io/zone" }}
{{- end }}

{{/* The names by which a Service is known, as a list in YAML. It takes the context and the set's name. */}}
{{- define "castor.serviceNames" -}}
{{- $root := first . -}}
{{- $name := printf "%s-%s" $root.Release.Name (last .) }}
- {{ $name }}
- {{ $name }}.{{ $root.Release.Namespace }}
- {{ $name }}.{{ $root.Release.Namespace }}.svc
- {{ $name }}.{{ include "castor.domain" $root }}
{{- end }}

{{/* The names and addresses by which clients reach the servers, as JSON. It takes the context. */}}
{{- define "castor.hosts" -}}
{{- $all := .Values -}}
{{- $hosts := list -}}
{{- range concat (list "proxy" "namesrv" "console") $all.broker.groups -}}
  {{- $hosts = concat $hosts (include "castor.serviceNames" (list $ .) | fromYamlArray) -}}
{{- end -}}
{{- range concat (list ($all.outside).host) (($all.console).hosts | default list) (($all.certManager).hosts | default list) -}}
  {{- if . }}{{ $hosts = append $hosts (trimAll "[]" .) }}{{ end -}}
{{- end -}}
{{- uniq $hosts | toJson -}}
{{- end }}
