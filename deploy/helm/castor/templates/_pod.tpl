{{- define "castor.pod" -}}
{{- $all := .root.Values -}}
{{- $values := index $all .role -}}
{{- $selector := dict "matchLabels" (include "castor.labels" . | fromYaml) -}}
{{- $apart := dict "topologyKey" $all.topologyKey "labelSelector" $selector -}}
{{- $secrets := include "castor.secrets" . | fromJson -}}
automountServiceAccountToken: false
# A Service named rocketmq-* would otherwise set ROCKETMQ_* variables, which override keys.
enableServiceLinks: false
terminationGracePeriodSeconds: {{ $all.terminationGracePeriodSeconds }}
securityContext:
  runAsNonRoot: true
  runAsUser: 3000
  runAsGroup: 3000
  fsGroup: 3000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with $all.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with pick $values "nodeSelector" "tolerations" "serviceAccountName" }}{{ toYaml . | nindent 0 }}{{ end }}
affinity:
  podAntiAffinity:
    {{- if eq $all.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution: {{- list $apart | toYaml | nindent 6 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm: {{- toYaml $apart | nindent 10 }}
    {{- end }}
containers:
  - name: {{ .role }}
    {{- $repository := required "set image.repository to your build of the Dockerfile" $all.image.repository }}
    image: "{{ $repository }}:{{ $values.imageTag | default $all.image.tag }}"
    imagePullPolicy: {{ $all.image.pullPolicy }}
    # The daemon gets a writable copy of its file, because it saves changes made with mqadmin.
    command:
      - sh
      - -ec
      - |
        file=/home/rocketmq/castor.conf
        cat /home/rocketmq/conf/castor.conf >$file
        {{- if eq .role "controller" }}
        echo "controllerDLegerSelfId=n${POD_NAME##*-}" >>$file
        {{- else if eq .role "broker" }}
        printf 'brokerIP1=%s\nbrokerIP2=%s\n' "$POD_IP" "$POD_IP" >>$file
        {{- if ($all.outside).host }}
        port=$((1 + {{ include "castor.nodePort" . }} + ${POD_NAME##*-}))
        echo "namedAddresses=outside={{ $all.outside.host }}:$port" >>$file
        {{- end }}
        {{- end }}
        {{- with include "castor.useSecrets" . | trim }}{{ nindent 8 . }}{{ end }}
        exec castor {{ .role }} -c $file
    env:
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: POD_IP
        valueFrom: {fieldRef: {fieldPath: status.podIP}}
      {{- if eq .role "broker" }}
      - name: NAMESRV_ADDR
        value: {{ include "castor.nameServers" .root | quote }}
      # A StatefulSet restarts every container that ends.
      - name: CASTOR_WHEN_RETIRED
        value: wait
      {{- end }}
      {{- if include "castor.tlsKeys" . | fromJson }}
      - name: TLS_CONFIG_FILE
        value: /home/rocketmq/tls.properties
      {{- end }}
      {{- with $values.env }}{{ toYaml . | nindent 6 }}{{ end }}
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
    resources: {{- toYaml $values.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
    volumeMounts:
      - {name: config, mountPath: /home/rocketmq/conf, readOnly: true}
      {{- if ne .role "proxy" }}
      - {name: store, mountPath: /home/rocketmq/store}
      {{- end }}
      {{- range $name, $_ := $secrets }}
      - {name: {{ $name }}, mountPath: /home/rocketmq/{{ $name }}, readOnly: true}
      {{- end }}
      {{- with $values.volumeMounts }}{{ toYaml . | nindent 6 }}{{ end }}
volumes:
  - name: config
    {{- if include "castor.confidential" . }}
    secret: {secretName: {{ include "castor.name" . }}}
    {{- else }}
    configMap: {name: {{ include "castor.name" . }}}
    {{- end }}
  {{- range $name, $secret := $secrets }}
  - name: {{ $name }}
    secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440, for the fsGroup.
  {{- end }}
  {{- with $values.volumes }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
