{{- include "castor.beside" . -}}
{{- define "castor.role.broker" -}}
ports: {remoting: 10911, fast: 10909, replication: 10912}
config:
  brokerClusterName: {{ toJson .root.Values.clusterName }}
  brokerName: {{ quote .set }}
  enableControllerMode: true
  controllerAddr: {{ include "castor.addresses" (dict "root" .root "set" "controller" "port" 9878) | quote }}
  {{- if .root.Values.beside }}
  autoCreateTopicEnable: false
  {{- else }}
  groupAddress: {{ printf "%s.%s:10911" .name (include "castor.domain" .root) | quote }}
  {{- end }}
  storePathRootDir: /home/rocketmq/store
  {{- with (.root.Values.outside).host }}
  namedGroupAddresses: "outside={{ . }}:{{ include "castor.nodePort" $ }}"
  {{- end }}
{{- end }}

{{- define "castor.serviceAccount" -}}
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
{{- end }}

{{- define "castor.group" }}
{{- include "castor.set" . }}
{{- if and (.root.Values.zones).enabled (not .values.serviceAccountName) }}
  {{- include "castor.object" (list . "serviceAccount") }}
{{- end }}
{{- end }}

{{- /*
No upgrade or rollback deletes an object that has the policy `keep` in the cluster, even without hooks
or to a chart that has none. removal.yaml deletes a retired group. `helm uninstall` must still delete
all groups. It looks for the policy only at the top of each document, so Helm gets them in a List.
*/}}
{{- $connected := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- range .Values.broker.groups }}
{{- $set := dict "root" $ "role" "broker" "set" . "port" 10911 }}
{{- $objects := include "castor.group" (set $set "annotations" (dict "helm.sh/resource-policy" "keep")) }}
{{- if $connected }}
---
apiVersion: v1
kind: List
items:
{{- range splitList "\n---\n" $objects | rest }}
  - {{- trim . | nindent 4 }}
{{- end }}
{{- else }}
{{- $objects }}
{{- end }}
{{- if ($.Values.outside).host }}
{{- /* These are not kept, so that an empty outside.host closes the ports. */}}
{{- $_ := unset $set "annotations" }}
{{- range until (add1 $set.values.replicas | int) }}
{{- include "castor.object" (list (set $set "offset" .) "outsideService") }}
{{- end }}
{{- end }}
{{- end }}
