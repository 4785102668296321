{{/* Prints a line for each value that known.yaml lacks. It takes the values, the known ones and their path. */}}
{{- define "castor.unknownValues" -}}
{{- $known := index . 1 -}}
{{- range $key, $value := first . -}}
  {{- $path := print (last $) $key -}}
  {{- if or (kindIs "invalid" $value) (hasPrefix "x-" $path) -}}
  {{- else if not (hasKey $known $key) }}
{{ quote $path }} is unknown, and has no effect.
    {{- with last $ }} {{ trimSuffix "." . }} takes {{ keys $known | sortAlpha | join ", " }}.{{ end -}}
  {{- else if not (kindIs "map" (get $known $key)) -}}
  {{- else if kindIs "map" $value -}}
    {{- include "castor.unknownValues" (list $value (get $known $key) (print $path ".")) -}}
  {{- else }}
{{ quote $path }} is no map, and has no effect.
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Prints a line for each setting of an inspected set that does not do what it seems to. */}}
{{- define "castor.ignoredSettings" -}}
{{- $settings := .root.Files.Get "files/settings.json" | fromJson -}}
{{- $perPod := list "brokerIP1" "brokerIP2" "controllerDLegerSelfId" (and (.root.Values.outside).host "namedAddresses") -}}
{{- range $key, $_ := .values.config -}}
  {{- if not (has $key (get $settings $.role)) }}
The setting {{ quote $key }} of {{ $.set }} is unknown, and has no effect.
  {{- else if has $key (dig "ignored" $.role list $settings) }}
The setting {{ quote $key }} of {{ $.set }} has no effect in Castor.
  {{- else if has $key $perPod }}
The setting {{ quote $key }} of {{ $.set }} has no effect, because each pod derives its own.
  {{- end -}}
{{- end -}}
{{- $forms := .root.Files.Get "files/forms.json" | fromJson -}}
{{- range $key, $value := .settings -}}
  {{- $form := dig $.role $key dict $forms -}}
  {{- $isReference := and (kindIs "map" $value) (keys $value | join "" | hasSuffix "Ref") -}}
  {{- if and $form (not $isReference) (include "castor.malformed" (list $forms $form $value)) }}
The setting {{ quote $key }} of {{ $.set }} is {{ include "castor.text" $value | quote }}, but takes {{ $form.want }}.
  {{- end -}}
{{- end -}}
{{- $container := first .pod.containers -}}
{{- range $container.env -}}
  {{- $other := regexMatch "^ROCKETMQ_(HOME|VERSION|ZONE|ZONE_MODE|ACCESS_KEY|SECRET_KEY)$" .name -}}
  {{- if and (hasPrefix "ROCKETMQ_" .name) (not $other) (not (include "castor.settingOf" (list $ .name))) }}
The variable {{ quote .name }} of {{ $.set }} names no setting, and has no effect.
  {{- end -}}
{{- end -}}
{{- $passing := list "" -}}
{{- range .pod.volumes }}{{ if pick . "emptyDir" "ephemeral" }}{{ $passing = append $passing .name }}{{ end }}{{ end -}}
{{- range $key, $paths := .settings -}}
  {{- if and (regexMatch "^storePath|^(controllerStore|kvConfig|coldStore)Path$" $key) (kindIs "string" $paths) -}}
    {{- range $path := splitList "," $paths | compact -}}
      {{- $lasts := contains "://" $path -}}
      {{- range $container.volumeMounts -}}
        {{- $holds := hasPrefix (print (get . "mountPath" | clean) "/") (print (clean $path) "/") -}}
        {{- if $holds }}{{ $lasts = not (has .name $passing) }}{{ end -}}
      {{- end -}}
      {{- if not $lasts }}
{{ $key }} of {{ $.set }} is {{ quote $path }}, which is on no lasting volume.
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $tag := .values.imageTag | default .root.Values.image.tag -}}
{{- if and (kindIs "float64" $tag) (contains "." (toJson $tag)) }}
The image tag {{ $tag }} was read as a number, which drops zeros at its end. Quote it.
{{- end -}}
{{- end }}

{{- define "castor.ignoredLines" -}}
{{- $known := .Files.Get "known.yaml" | fromYaml -}}
{{- $groups := dict -}}
{{- range .Values.broker.groups }}{{ $_ := set $groups . (deepCopy $known.broker) }}{{ end -}}
{{- $_ := merge $known.broker (dict "groups" "any" "perGroup" $groups) -}}
{{- /* A parent chart's condition is usually named so. */ -}}
{{- if contains "/charts/" .Template.BasePath }}{{ $_ := set $known "enabled" "any" }}{{ end -}}
{{- /* The globals of a parent chart are meant for its other charts too. */ -}}
{{- if and .Values.global (not $known.enabled) }}{{ $_ := unset $known "global" }}{{ end -}}
{{- $ports := dict -}}
{{- range concat (list "namesrv" "broker-a") .Values.broker.groups }}{{ $_ := set $ports . "any" }}{{ end -}}
{{- $_ := set $known.outside "nodePorts" $ports -}}
{{- include "castor.unknownValues" (list .Values $known "") -}}
{{- if and (.Values.certManager).hosts (not .Values.certManager.issuerRef) (not (include "castor.generated" . | fromJson).certificate) }}
"certManager.hosts" has no effect without certManager.issuerRef.
{{- end -}}
{{- if and (.Values.backup).existingClaim (without (values (.Values.backup.storage | default dict)) "100Gi" "") }}
"backup.storage" has no effect with backup.existingClaim.
{{- end -}}
{{- $all := dict "root" . -}}
{{- include "castor.servers" $all -}}
{{- range $all.sets }}{{ include "castor.ignoredSettings" . }}{{ end -}}
{{- end }}

{{/* The same without the empty and the repeated lines. */}}
{{- define "castor.ignored" -}}
{{ include "castor.ignoredLines" . | splitList "\n" | compact | uniq | join "\n" }}
{{- end }}
