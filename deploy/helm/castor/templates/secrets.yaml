{{- include "castor.defaults" . -}}
{{- /*
A Job creates the Secrets that the values do not name. Values drawn in a template would change at each sync
from Git, where lookup sees nothing. The Job can neither read nor change a Secret, so it may run any number of times.
*/}}
{{- define "castor.secretsRole" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
{{- end }}

{{- define "castor.secretsRoleBinding" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote .name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote .name }}, namespace: {{ quote .root.Release.Namespace }}}
{{- end }}

{{- define "castor.secretsJob" -}}
apiVersion: batch/v1
kind: Job
spec:
  template:
    metadata:
      labels: {{- include "castor.labels" . | nindent 8 }}
    spec:
      {{- include "castor.podBase" .broker | nindent 6 }}
      serviceAccountName: {{ quote .name }}
      restartPolicy: Never
      containers:
        - name: secrets
          {{- include "castor.containerBase" .broker | nindent 10 }}
          command: [bash, -ec, {{ .root.Files.Get "scripts/secrets.sh" | toJson }}, secrets]
          args: {{ toJson .args }}
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: CASTOR_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {cpu: "1", memory: 512Mi}
          volumeMounts:
            - {name: castor-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - {{ include "castor.tokenVolume" . }}
{{- end }}

{{- with $generated := include "castor.generated" . | fromJson }}
{{- $args := list }}
{{- range $folder, $name := $generated }}{{ $args = append $args (printf "-%s=%s" $folder $name) }}{{ end }}
{{- if $generated.certificate }}
  {{- range include "castor.hosts" $ | fromJsonArray }}{{ $args = append $args (print "-host=" .) }}{{ end }}
{{- end }}
{{- $set := dict "root" $ "role" "secrets" "set" "secrets" "args" $args }}
{{- include "castor.tool" $set }}
{{- include "castor.object" (list $set "serviceAccount") }}
{{- include "castor.object" (list $set "role" "secretsRole") }}
{{- include "castor.object" (list $set "roleBinding" "secretsRoleBinding") }}
{{- include "castor.object" (list $set "job" "secretsJob") }}
{{- end }}
