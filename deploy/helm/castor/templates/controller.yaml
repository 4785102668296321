{{- include "castor.defaults" . -}}
{{- define "castor.role.controller" -}}
ports: {remoting: 9878}
config:
  controllerDLegerGroup: {{ quote .root.Release.Name }}
  controllerDLegerPeers: {{ include "castor.addresses" (dict "root" .root "set" .set "port" 9878 "ids" true) | quote }}
  controllerStorePath: /home/rocketmq/store/controller
{{- end }}

{{- include "castor.set" (dict "root" $ "role" "controller" "set" "controller") }}
