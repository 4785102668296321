{{- include "castor.defaults" . -}}
{{- $script := "exec castor status -wait 30s" }}
{{- include "castor.hook" (dict "root" $ "role" "hooks" "set" "test" "events" "test" "script" $script) }}
