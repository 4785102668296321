{{- include "castor.defaults" . -}}
{{- define "castor.certificate" -}}
{{- $all := .root.Values -}}
{{- $names := list -}}
{{- $addresses := list -}}
{{- range include "castor.hosts" .root | fromJsonArray -}}
  {{- if regexMatch "^[0-9.]+$|:" . -}}
    {{- $addresses = append $addresses . -}}
  {{- else -}}
    {{- $names = append $names . -}}
  {{- end -}}
{{- end -}}
apiVersion: cert-manager.io/v1
kind: Certificate
spec:
  secretName: {{ $all.tlsSecret | required "set tlsSecret to the Secret that cert-manager shall write" | quote }}
  issuerRef: {{ toJson .values.issuerRef }}
  commonName: {{ first $names }}
  usages: [digital signature, key encipherment, server auth]
  dnsNames: {{ uniq $names | toJson }}
  {{- with $addresses }}
  ipAddresses: {{ uniq . | toJson }}
  {{- end }}
{{- end }}

{{- if (.Values.certManager).issuerRef }}
{{- $set := dict "root" $ "role" "certManager" "set" "tls" }}
{{- include "castor.load" $set }}
{{- include "castor.object" (list $set "certificate") }}
{{- end }}
