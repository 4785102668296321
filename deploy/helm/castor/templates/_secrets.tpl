{{/*
The Secrets. Each is mounted as a whole folder, because Kubernetes does not update a subPath.
The first two templates take the context, and the others the dict of a set.
*/}}

{{/* Gives a name to each Secret that the release needs and the values lack. secrets.yaml creates those. */}}
{{- define "castor.nameSecrets" -}}
{{- $all := .Values -}}
{{- $generated := include "castor.generated" . | fromJson -}}
{{- range list (list "tlsSecret" "certificate" "tls") (list "clusterSecret" "membership" "cluster")
  (list "usersSecret" "users" "users") (list "keySecret" "key" "key") -}}
  {{- $folder := index . 1 -}}
  {{- $isNeeded := ternary $all.usersSecret (not $all.open) (eq $folder "key") -}}
  {{- if and $isNeeded (not (get $all (first .))) -}}
    {{- $name := printf "%s-%s" $.Release.Name (last .) -}}
    {{- $_ := set $all (first .) $name -}}
    {{- $isIssued := and (eq $folder "certificate") ($all.certManager).issuerRef -}}
    {{- if not $isIssued }}{{ $_ := set $generated $folder $name }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- $_ := set $all "x-castor-generated" $generated -}}
{{- end }}

{{/* The Secrets that the chart creates, by their folders, as JSON. */}}
{{- define "castor.generated" -}}
{{ get .Values "x-castor-generated" | default dict | toJson }}
{{- end }}

{{/* The Secrets that a role mounts, by the name of their volume and folder, as JSON. */}}
{{- define "castor.secrets" -}}
{{- $secrets := dict -}}
{{- with .root.Values.tlsSecret }}{{ $_ := set $secrets "certificate" . }}{{ end -}}
{{- with .root.Values.clusterSecret }}{{ $_ := set $secrets "membership" . }}{{ end -}}
{{- if include "castor.users" . | fromJson }}{{ $_ := set $secrets "users" .root.Values.usersSecret }}{{ end -}}
{{- if and $secrets.users (eq .role "broker") }}{{ $_ := set $secrets "key" .root.Values.keySecret }}{{ end -}}
{{- toJson $secrets -}}
{{- end }}

{{/*
The keys that point a role at usersSecret, as JSON. With an enforced clusterSecret they also turn on
the checks. usersSecret alone must not, because released charts took it without them.
*/}}
{{- define "castor.users" -}}
{{- $keys := dict -}}
{{- if and .root.Values.usersSecret (has .role (list "broker" "proxy")) -}}
{{- range list "initAuthenticationUser" "innerClientAuthenticationCredentials" -}}
{{- $_ := set $keys . (printf "file:/home/rocketmq/users/%s" .) -}}
{{- end -}}
{{- if and .root.Values.clusterSecret (ne (.root.Values.clusterAuthMode | default "") "permissive") -}}
{{- $_ := merge $keys (dict "authenticationEnabled" true "authorizationEnabled" true) -}}
{{- end -}}
{{- end -}}
{{- toJson $keys -}}
{{- end }}

{{/* The keys of TLS_CONFIG_FILE, which a server shares with the tools in its pod, as JSON. */}}
{{- define "castor.tlsKeys" -}}
{{- $all := .root.Values -}}
{{- $keys := dict -}}
{{- if $all.tlsSecret -}}
{{- if not $all.beside }}{{ $_ := set $keys "tls.enable" "true" }}{{ end -}}
{{- $_ := set $keys "tls.server.mode" ($all.tlsMode | default "enforcing") -}}
{{- $_ := set $keys "tls.server.certPath" "/home/rocketmq/certificate/tls.crt" -}}
{{- $_ := set $keys "tls.server.keyPath" "/home/rocketmq/certificate/tls.key" -}}
{{- end -}}
{{- if $all.clusterSecret -}}
{{- $_ := set $keys "clusterSecretFile" "/home/rocketmq/membership/cluster.secret" -}}
{{- $_ := set $keys "clusterAuthMode" ($all.clusterAuthMode | default "enforcing") -}}
{{- end -}}
{{- range $key, $_ := .values.config -}}
{{- if or (hasKey $keys $key) (and $all.tlsSecret (eq $key "tls.client.trustCertPath")) -}}
{{- fail (printf "remove %s from %s.config: tlsSecret or clusterSecret sets it" $key $.role) -}}
{{- end -}}
{{- end -}}
{{- toJson $keys -}}
{{- end }}

{{/* The commands that prepare a container for the Secrets. Only then is it known whether ca.crt exists. */}}
{{- define "castor.useSecrets" -}}
{{- $keys := include "castor.tlsKeys" . | fromJson -}}
{{- if $keys }}
cat >"$TLS_CONFIG_FILE" <<END
{{- range $key, $value := $keys }}
{{ $key }}={{ $value }}
{{- end }}
END
{{- end }}
{{- if eq (get $keys "tls.server.mode") "enforcing" }}
authority=/home/rocketmq/certificate/ca.crt
if [ -s $authority ]; then
  echo "tls.client.trustCertPath=$authority" >>"$TLS_CONFIG_FILE"
else
  echo "tlsSecret has no ca.crt, so this pod does not check the certificates of other servers"
fi
{{- end }}
{{- end }}
