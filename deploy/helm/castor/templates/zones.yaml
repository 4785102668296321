{{- include "castor.defaults" . -}}
{{- define "castor.clusterRole" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
{{- end }}

{{- define "castor.clusterRoleBinding" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote .name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote .pod.serviceAccountName }}, namespace: {{ quote .root.Release.Namespace }}}
{{- end }}

{{- if (.Values.zones).enabled }}
{{- range .Values.broker.groups }}
{{- $set := dict "root" $ "role" "broker" "set" . }}
{{- include "castor.inspect" $set }}
{{- $_ := set $set "name" (printf "castor.%s.%s" $.Release.Namespace $set.name) }}
{{- include "castor.object" (list $set "clusterRole") }}
{{- include "castor.object" (list $set "clusterRoleBinding") }}
{{- end }}
{{- end }}
