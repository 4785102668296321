{{- include "castor.defaults" . -}}
{{- define "castor.role.namesrv" -}}
ports: {remoting: 9876}
config:
  kvConfigPath: /home/rocketmq/store/kvConfig.json
  {{- if (.root.Values.outside).host }}
  namedListeners: outside=9880
  {{- end }}
{{- end }}

{{- $set := dict "root" $ "role" "namesrv" "set" "namesrv" "port" 9880 }}
{{- include "castor.set" $set }}
{{- if (.Values.outside).host }}{{ include "castor.object" (list $set "outsideService") }}{{ end }}
