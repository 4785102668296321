{{/* Loads the set of a tool. It reaches the cluster as the first broker group does, which becomes .broker. */}}
{{- define "castor.tool" -}}
{{- include "castor.load" . -}}
{{- $_ := set . "broker" (dict "root" .root "role" "broker" "set" (first .root.Values.broker.groups)) -}}
{{- include "castor.inspect" .broker -}}
{{- end }}

{{/*
The pod of a tool. It runs .script with .args and the variables of .env. Each of .volumes is mounted
below /tool. It has the broker's variables and files, but none of its other volumes.
*/}}
{{- define "castor.toolPod" -}}
{{- $server := first .broker.pod.containers -}}
{{- $console := eq .role "console" -}}
{{- $volumes := dict -}}
{{- range .broker.pod.volumes -}}
  {{- $isFile := or .secret .configMap (eq .name "castor-run") -}}
  {{- $withheld := or (eq .name "key") (and $console (eq .name "users")) -}}
  {{- if and $isFile (not $withheld) }}{{ $_ := set $volumes .name (omit . "name" | deepCopy) }}{{ end -}}
{{- end -}}
{{- with .earlyConfig -}}
  {{- /* A hook runs before the release's objects exist, and so before cert-manager has written a Secret. */ -}}
  {{- range $volumes }}{{ with or .secret .configMap }}{{ $_ := set . "optional" true }}{{ end }}{{ end -}}
  {{- $_ := set $volumes "config" (dict "secret" (dict "secretName" .)) -}}
{{- end -}}
{{- $script := list (include "castor.useSecrets" .broker | trim) (.root.Files.Get "scripts/tool.sh") .script -}}
metadata:
  labels: {{- include "castor.labels" . | nindent 4 }}
spec:
  {{- include "castor.podBase" .broker | nindent 2 }}
  {{- with .broker.values.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- if not $console }}
  restartPolicy: Never
  {{- end }}
  containers:
    - name: {{ .set }}
      {{- include "castor.containerBase" .broker | nindent 6 }}
      command: [bash, -ec, {{ compact $script | join "\n" | toJson }}, {{ .set }}]
      args: {{ .args | default list | toJson }}
      workingDir: /tmp
      terminationMessagePolicy: FallbackToLogsOnError
      env:
        {{- range deepCopy $server.env }}
        {{- if and .valueFrom $.earlyConfig (not (include "castor.connected" $.root)) }}
        {{- range pick .valueFrom "secretKeyRef" "configMapKeyRef" }}{{ $_ := set . "optional" true }}{{ end }}
        {{- end }}
        - {{ toJson . }}
        {{- end }}
        - {name: RELEASE, value: {{ quote .root.Release.Name }}}
        - {name: DOMAIN, value: {{ include "castor.domain" .root | quote }}}
        {{- range $name, $value := .env }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- end }}
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {cpu: "1", memory: 512Mi} # A ResourceQuota can require both.
      {{- with .container }}{{ toYaml . | nindent 6 }}{{ end }}
      volumeMounts:
        - {name: castor-tmp, mountPath: /tmp}
        {{- range $server.volumeMounts }}
        {{- $toolsFile := and (eq .name "users") .subPath }}
        {{- if and (hasKey $volumes .name) (not $toolsFile) }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        {{- range $name, $source := .volumes }}
        {{- $_ := set $volumes (print "tool-" $name) $source }}
        - {name: tool-{{ $name }}, mountPath: /tool/{{ $name }}}
        {{- end }}
  volumes:
    - {name: castor-tmp, emptyDir: {}}
    {{- range $name, $source := $volumes }}
    - {{ merge (dict "name" $name) $source | toJson }}
    {{- end }}
{{- end }}

{{- define "castor.pod" -}}
apiVersion: v1
kind: Pod
{{ include "castor.toolPod" . }}
{{- end }}

{{/*
Prints the pod of a hook for .events. Helm prints the log of one that fails. An older Helm prints only
its name, which therefore says what to do.
*/}}
{{- define "castor.hook" -}}
{{- include "castor.tool" . -}}
{{- $_ := set . "name" (print .name "-see-kubectl-logs") -}}
{{- /* The pod of a test stays, because `helm test --logs` reads it afterwards. */ -}}
{{- $success := ternary "" ",hook-succeeded" (eq .events "test") -}}
{{- $_ := set . "annotations" (dict
  "helm.sh/hook" .events
  "helm.sh/hook-weight" (.weight | default "0")
  "helm.sh/hook-delete-policy" (print "before-hook-creation" $success)
  "helm.sh/hook-output-log-policy" (print "hook-failed" $success)) -}}
{{- include "castor.object" (list . "pod") -}}
{{- end }}
