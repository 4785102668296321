{{/* The fields that the pods of servers and of tools share. It takes the set of a server. */}}
{{- define "castor.podBase" -}}
automountServiceAccountToken: false
# A Service named rocketmq-* would otherwise set ROCKETMQ_* variables, which override keys.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 3000
  runAsGroup: 3000
  fsGroup: 3000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with pick .values "nodeSelector" "tolerations" }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- define "castor.containerBase" -}}
image: {{ include "castor.image" . | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "castor.tokenVolume" -}}
{name: castor-token, projected: {sources: [{serviceAccountToken: {path: token}}, {configMap: {name: kube-root-ca.crt}}]}}
{{- end }}

{{- define "castor.serverPod" -}}
{{- $all := .root.Values -}}
{{- $values := .values -}}
{{- $selector := dict "matchLabels" (include "castor.labels" . | fromYaml) -}}
{{- $apart := dict "topologyKey" $all.topologyKey "labelSelector" $selector -}}
{{- $secrets := include "castor.secrets" . | fromJson -}}
{{- $zoned := and (eq .role "broker") ($all.zones).enabled -}}
{{- /* The user's own mounts take the place of these. */ -}}
{{- $scratch := list "/home/rocketmq/run" "/home/rocketmq/logs" "/tmp" -}}
{{- $toolsFile := $secrets.users -}}
{{- range $values.volumeMounts -}}
  {{- $path := get . "mountPath" | clean -}}
  {{- $scratch = without $scratch $path -}}
  {{- if regexMatch "^/home/rocketmq/rocketmq-[^/]+/conf(/tools.yml)?$" $path }}{{ $toolsFile = false }}{{ end -}}
{{- end -}}
metadata:
  labels: {{- include "castor.labels" . | nindent 4 }}
  annotations:
    checksum/config: {{ sha256sum .file | quote }}
    kubectl.kubernetes.io/default-container: {{ .role }}
    {{- with $values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- include "castor.podBase" . | nindent 2 }}
  terminationGracePeriodSeconds: {{ $all.terminationGracePeriodSeconds }}
  {{- with $values.serviceAccountName | default (and $zoned .name) }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  affinity:
    podAntiAffinity:
      {{- if eq $all.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $apart }}}]
      {{- end }}
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: {{ include "castor.zoneLabel" .root | quote }}
      # A rule would strand the pods on nodes without zones, and those whose volumes share a zone.
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: {{ toJson $selector }}
  {{- if $zoned }}
  initContainers:
    - name: zone
      command: [sh, -ec, {{ .root.Files.Get "scripts/zone.sh" | toJson }}]
      env:
        - {name: LABEL, value: {{ include "castor.zoneLabel" .root | quote }}}
        - {name: CASTOR_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      workingDir: /home/rocketmq/store
      volumeMounts:
        - {name: store, mountPath: /home/rocketmq/store}
        - {name: castor-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
  {{- end }}
  containers:
    - name: {{ .role }}
      {{- include "castor.containerBase" . | nindent 6 }}
      # The daemon saves changes made with mqadmin in its file, so it gets a copy on its volume.
      command:
        - sh
        - -ec
        - |
          # A user that the image does not know has the home /.
          [ "${HOME:-/}" != / ] || export HOME=/home/rocketmq
          file=/home/rocketmq/run/castor.conf
          cat /home/rocketmq/conf/castor.conf >$file
          {{- if eq .role "controller" }}
          echo "controllerDLegerSelfId=n${POD_NAME##*-}" >>$file
          {{- else if eq .role "broker" }}
          printf 'brokerIP1=%s\nbrokerIP2=%s\n' "$POD_IP" "$POD_IP" >>$file
          {{- if $zoned }}
          zone=/home/rocketmq/store/.zone
          [ ! -s $zone ] || grep -q ^brokerZone= $file || echo "brokerZone=$(cat $zone)" >>$file
          {{- end }}
          {{- if ($all.outside).host }}
          port=$((1 + {{ include "castor.nodePort" . }} + ${POD_NAME##*-}))
          echo "namedAddresses=outside={{ $all.outside.host }}:$port" >>$file
          {{- end }}
          {{- end }}
          {{- if ne .role "proxy" }}
          kept=/home/rocketmq/store/.settings/castor.conf
          if passwords=$(castor kube keep -from $file -to $kept); then
            eval "$passwords"
            file=$kept
          else
            echo "This server starts with the chart's settings alone, and loses changes of them at its next start."
          fi
          {{- end }}
          {{- with include "castor.useSecrets" . | trim }}{{ nindent 10 . }}{{ end }}
          exec castor {{ .role }} -c $file
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: CASTOR_POD
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: CASTOR_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: CASTOR_NODE
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        {{- if eq .role "broker" }}
        - name: NAMESRV_ADDR
          value: {{ include "castor.nameServers" .root | quote }}
        {{- if $all.beside }}
        - {name: CASTOR_CLUSTER, value: {{ quote $all.clusterName }}}
        {{- end }}
        # A StatefulSet restarts every container that ends.
        - name: CASTOR_WHEN_RETIRED
          value: wait
        {{- end }}
        {{- if $secrets.key }}
        # An image before 0.9.0 ignores this variable, so it encrypts nothing that another pod cannot read yet.
        - {name: CASTOR_AUTH_KEY_FILE, value: /home/rocketmq/key/auth.key}
        {{- end }}
        {{- if include "castor.tlsKeys" . | fromJson }}
        - name: TLS_CONFIG_FILE
          value: /home/rocketmq/run/tls.properties
        {{- end }}
        {{- with $values.env }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - {name: health, containerPort: 5556}
        - {name: metrics, containerPort: 5557}
        {{- range $port, $number := .ports }}
        - {name: {{ $port }}, containerPort: {{ $number }}}
        {{- end }}
      # /livez succeeds during recovery, so a large store needs no longer allowance.
      livenessProbe:
        httpGet: {path: /livez, port: health}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: health}
        {{- if has .role (list "namesrv" "controller") }}
        # Kubernetes can ignore minReadySeconds under the policy Parallel (its issue 119234). This delay
        # lets the other servers find a new pod before the next one stops. A broker needs none, because
        # it is ready only when it is in sync.
        initialDelaySeconds: 10
        {{- end }}
        periodSeconds: 1
        timeoutSeconds: 2
        failureThreshold: 2
      # The Service must have dropped the pod before the daemon closes its ports.
      lifecycle:
        preStop:
          exec: {command: [sleep, "5"]}
      resources: {{ toJson $values.resources }}
      volumeMounts:
        - {name: config, mountPath: /home/rocketmq/conf, readOnly: true}
        {{- if ne .role "proxy" }}
        - {name: store, mountPath: /home/rocketmq/store}
        {{- end }}
        {{- range $scratch }}
        - {name: castor-{{ base . }}, mountPath: {{ . }}}
        {{- end }}
        {{- range $name, $_ := $secrets }}
        - {name: {{ $name }}, mountPath: /home/rocketmq/{{ $name }}, readOnly: true}
        {{- end }}
        {{- if $toolsFile }}
        # Like the server, the tools get another inner user at the next start.
        - name: users
          subPath: innerClientAuthenticationCredentials
          mountPath: /home/rocketmq/rocketmq-5.5.0/conf/tools.yml
          readOnly: true
        {{- end }}
        {{- with $values.volumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: config
      {{- if include "castor.confidential" . }}
      secret: {secretName: {{ .name }}}
      {{- else }}
      configMap: {name: {{ .name }}}
      {{- end }}
    {{- range $scratch }}
    - {name: castor-{{ base . }}, emptyDir: {}}
    {{- end }}
    {{- range $name, $secret := $secrets }}
    - name: {{ $name }}
      secret:
        secretName: {{ quote $secret }}
        defaultMode: 288 # 0440, for the fsGroup.
        {{- if eq $name "key" }}
        optional: true # A lost key must keep no broker from starting.
        {{- else if and (eq $name "certificate") (include "castor.generated" $.root | fromJson).certificate }}
        # No pod gets the key of the authority.
        items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
        {{- end }}
    {{- end }}
    {{- if $zoned }}
    - {{ include "castor.tokenVolume" . }}
    {{- end }}
    {{- with $values.volumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
