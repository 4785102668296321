{{- include "castor.defaults" . -}}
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

{{- range .Values.broker.groups }}
{{- $set := dict "root" $ "role" "broker" "set" . "port" 10911 }}
{{- include "castor.set" $set }}
{{- if ($.Values.outside).host }}
{{- /* These are not kept, so that an empty outside.host closes the ports. */}}
{{- range until (add1 $set.values.replicas | int) }}
{{- include "castor.object" (list (set $set "offset" .) "outsideService") }}
{{- end }}
{{- end }}
{{- end }}
