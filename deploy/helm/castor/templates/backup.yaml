{{- include "castor.defaults" . -}}
{{- define "castor.cronJob" -}}
apiVersion: batch/v1
kind: CronJob
spec:
  schedule: {{ quote .values.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      template: {{- include "castor.toolPod" . | nindent 8 }}
{{- end }}

{{- define "castor.claim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "castor.claimSpec" (.values.storage | default dict) | nindent 2 }}
{{- end }}

{{- define "castor.job" -}}
apiVersion: batch/v1
kind: Job
spec:
  template: {{- include "castor.toolPod" . | nindent 4 }}
{{- end }}

{{- if (.Values.backup).schedule }}
{{- $set := dict "root" $ "role" "backup" "set" "backup" "args" .Values.broker.groups "script" (.Files.Get "scripts/backup.sh") }}
{{- include "castor.tool" $set }}
{{- $claim := $set.values.existingClaim | default $set.name }}
{{- $_ := set $set "volumes" (dict "backups" (dict "persistentVolumeClaim" (dict "claimName" $claim))) }}
{{- $_ := set $set "env" (dict "KEEP" ($set.values.keep | default 3 | int) "FOLDER" "/tool/backups") }}
{{- include "castor.object" (list $set "cronJob") }}
{{- if not $set.values.existingClaim }}
{{- include "castor.object" (list $set "claim") }}
{{- if not ((lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim).spec).volumeName }}
{{- /* Most storage classes bind a claim only for a pod, and --wait waits for that. */}}
{{- $_ := set $set "script" `test -w "$FOLDER"` }}
{{- include "castor.object" (list (set $set "name" (print $set.name "-bind")) "job") }}
{{- end }}
{{- end }}
{{- end }}
