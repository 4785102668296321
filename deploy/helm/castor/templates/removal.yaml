{{- include "castor.defaults" . -}}
{{- /*
Deletes the broker groups that run but are no longer listed, except their claims. A hook first has each
pod confirm that it is retired. Helm keeps these objects, but deletes any object in whose place it creates
a hook, and then that hook. So no pod needs rights in Kubernetes, and no deletion runs without the proof.
*/}}
{{- $unlisted := include "castor.unlisted" $ | fromJson }}
{{- if and $unlisted .Release.IsUpgrade (not (include "castor.skipsChecks" $)) }}
{{- $sizes := list }}
{{- range $group, $live := $unlisted }}
{{- $sizes = append $sizes (printf "%s=%d" $group (int $live.spec.replicas)) }}
{{- $name := $live.metadata.name }}
{{- $empty := dict "clusterIP" "None" }}
{{- range list
  (list "apps/v1" "StatefulSet" $name (set (pick $live.spec "selector" "template" "serviceName" "volumeClaimTemplates") "replicas" 0))
  (list "policy/v1" "PodDisruptionBudget" $name dict)
  (list "v1" "Service" $name $empty)
  (list "v1" "Service" (print $name "-pods") $empty)
  (list "v1" "ConfigMap" $name dict)
  (list "v1" "Secret" $name dict)
  (list "v1" "ServiceAccount" $name dict) }}
{{- $object := lookup (index . 0) (index . 1) $.Release.Namespace (index . 2) }}
{{- if eq (dig "metadata" "labels" "castor/set" "" $object) $group }}
---
apiVersion: {{ index . 0 }}
kind: {{ index . 1 }}
metadata:
  name: {{ index . 2 }}
  labels: {{ toJson $object.metadata.labels }}
  annotations:
    helm.sh/hook: post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- with last . }}
spec: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "castor.hook" (dict "root" $ "role" "hooks" "set" "removal" "events" "pre-upgrade" "weight" "1"
  "script" (.Files.Get "scripts/retired.sh") "args" $sizes "earlyConfig" (print .Release.Name "-check.files")) }}
{{- end }}
