{{/* The configuration file: what the chart's own values imply, overridden by `config`. */}}
{{- define "muninn.config" -}}
{{- $values := .root.Values }}
{{- $server := dict }}
{{- $config := dict }}
{{- $files := dict "cert_file" "/etc/muninn-tls/tls.crt" "key_file" "/etc/muninn-tls/tls.key" }}
{{- if .plan.memberSecret }}
  {{- $_ := set $server "rpc_secret" "${MUNINN_RPC_SECRET}" }}
  {{- $_ := set $config "memberlist" (dict "encryption_keys" "${MUNINN_GOSSIP_KEYS}") }}
{{- end }}
{{- if $values.tls.http }}{{ $_ := set $server "http_tls_config" $files }}{{ end }}
{{- if $values.tls.rpc }}
  {{- $_ := set $server "rpc_tls_config" (merge (dict "client_ca_file" "/etc/muninn-tls/ca.crt") $files) }}
  {{- $_ := set $config "ingester_client" (dict "tls_enabled" true "tls_ca_path" "/etc/muninn-tls/ca.crt" "tls_cert_path" $files.cert_file "tls_key_path" $files.key_file "tls_server_name" (include "muninn.serverName" .root)) }}
{{- end }}
{{- if $server }}{{ $_ := set $config "server" $server }}{{ end }}
{{- if $values.auth.enabled }}
  {{- $_ := set $config "auth" (dict "credentials_file" "/etc/muninn-auth/credentials.yaml") }}
{{- end }}
{{- if $values.ingress.enabled }}
  {{- /* Otherwise the links in alerts name a pod. */}}
  {{- $_ := set $config "ruler" (dict "external_url" (printf "%s://%s%s" (empty $values.ingress.tlsSecret | ternary "http" "https") $values.ingress.host (include "muninn.pathPrefix" .root))) }}
{{- end }}
{{- toYaml (mergeOverwrite $config (deepCopy $values.config)) }}
{{- end -}}

{{/* Not empty if the workload's extraArgs have a flag that matches the pattern. */}}
{{- define "muninn.hasFlag" -}}
{{- range (first .).values.extraArgs }}{{ regexFind (printf "^--?(%s)(=|$)" (last $)) (toString .) }}{{ end }}
{{- end -}}

{{/* Not empty if `config` or the flags say how members authenticate each other. Takes root and workload. */}}
{{- define "muninn.hasOwnSecret" -}}
{{- $config := .root.Values.config }}
{{- if or ($config.cluster).secret ($config.cluster).secret_file ($config.memberlist).encryption_keys }}true{{ end }}
{{- include "muninn.hasFlag" (list .workload "cluster.secret(-file)?|memberlist.encryption-keys") }}
{{- end -}}

{{- define "muninn.storageArgs" -}}
{{- $s3 := .root.Values.s3 }}
{{- $config := .root.Values.config }}
{{- $isAlone := and .plan.plain (eq (int .workload.replicas) 1) }}
{{- /* Not `dig`, which fails on a section that is null. */}}
{{- $common := ($config.common).storage | default dict }}
{{- $backend := ($config.blocks_storage).backend | default $common.backend | default "" }}
{{- if or (not $backend) $s3.endpoint $s3.bucket }}
{{- if has $backend (list "azure" "gcs") }}
  {{- fail (printf "config names the storage backend %s: leave s3.endpoint and s3.bucket empty" $backend) }}
{{- end }}
- -blocks-storage.backend=s3
- -blocks-storage.s3.endpoint={{ required "set s3.endpoint, such as s3.eu-west-1.amazonaws.com, or config.blocks_storage.backend" $s3.endpoint }}
- -blocks-storage.s3.bucket-name={{ required "set s3.bucket" $s3.bucket }}
{{- else if eq $backend "filesystem" }}
  {{- $dir := (($config.blocks_storage).filesystem).dir | default ($common.filesystem).dir }}
  {{- include "muninn.requireShared" (dict "workload" .workload "section" "blocks_storage" "dir" $dir "isAlone" $isAlone) }}
{{- end }}
{{- $rules := $config.ruler_storage | default dict }}
{{- $rulesDir := ($rules.filesystem).dir | default ($common.filesystem).dir }}
{{- if and $rulesDir (has .workload.role (list "ruler" "backend" "all")) (eq ($rules.backend | default $common.backend | default "filesystem") "filesystem") (ne (toString ($config.ruler).enabled) "false") }}
  {{- include "muninn.requireShared" (dict "workload" .workload "section" "ruler_storage" "dir" $rulesDir "isAlone" $isAlone) }}
{{- end }}
{{- end -}}

{{/* Fails unless the bucket in `dir` outlasts the workload's pods, and all of them see it. */}}
{{- define "muninn.requireShared" -}}
{{- $dir := .dir | default "" | toString | clean | printf "%s/" }}
{{- $own := .workload.values }}
{{- $isKept := and .isAlone (hasPrefix "/data/" $dir) }}
{{- $innermost := "" }}
{{- range $mount := $own.extraVolumeMounts }}
  {{- $path := printf "%s/" (clean $mount.mountPath) }}
  {{- range $own.extraVolumes }}
    {{- if and (eq .name $mount.name) (hasPrefix $path $dir) (gt (len $path) (len $innermost)) }}
      {{- $innermost = $path }}
      {{- $isKept = not (or (hasKey . "emptyDir") (hasKey . "ephemeral")) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if not $isKept }}
  {{- fail (printf "set config.%s.filesystem.dir to a persistent volume that all pods share: the role %s has none there in extraVolumes and extraVolumeMounts" .section .workload.role) }}
{{- end }}
{{- end -}}

{{- define "muninn.roleSelector" -}}
{{ include "muninn.selector" .root }}
app.kubernetes.io/component: {{ .workload.role }}
{{- end -}}

{{- define "muninn.workloadLabels" -}}
{{ include "muninn.labels" .root }}
app.kubernetes.io/component: {{ .workload.role }}
{{- with .workload.group }}
muninn/group: {{ . }}
{{- end }}
{{- with .workload.zone }}
muninn/zone: {{ quote . }}
{{- end }}
{{- end -}}

{{/* The pod template of a workload. Takes root, plan and workload. */}}
{{- define "muninn.pod" -}}
{{- $root := .root }}
{{- $values := .root.Values }}
{{- $own := .workload.values }}
{{- $name := include "muninn.name" $root }}
{{- $resources := $own.resources | default dict }}
{{- $request := dig "requests" "memory" "" $resources }}
{{- if and $values.defaultMemoryLimit $request (not (dig .workload.name "unlimited" false .plan.live)) }}
  {{- $resources = merge (deepCopy $resources) (dict "limits" (dict "memory" $request)) }}
{{- end -}}
metadata:
  labels: {{- mergeOverwrite (include "muninn.workloadLabels" . | fromYaml) $own.podLabels | toYaml | nindent 4 }}
  annotations:
    checksum/config: {{ include "muninn.config" . | sha256sum | quote }}
    {{- with $own.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  serviceAccountName: {{ $name }}
  imagePullSecrets: {{- toYaml $values.image.pullSecrets | nindent 4 }}
  {{- /* Empty means Kubernetes' default. As a number it would be 0, which kills the pod at once. */}}
  {{- if not (has $own.terminationGracePeriodSeconds (list nil "")) }}
  terminationGracePeriodSeconds: {{ int $own.terminationGracePeriodSeconds }}
  {{- end }}
  securityContext: {{- include "muninn.podSecurity" $root | nindent 4 }}
  {{- with $own.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- $nodes := deepCopy ($own.nodeSelector | default dict) }}
  {{- with .workload.zone }}{{ $_ := set $nodes $values.zoneLabel (get $values.zones .) }}{{ end }}
  nodeSelector: {{- toYaml $nodes | nindent 4 }}
  tolerations: {{- toYaml $own.tolerations | nindent 4 }}
  {{- if $own.topologySpreadConstraints }}
  topologySpreadConstraints:
    {{- range $own.topologySpreadConstraints }}
    - {{ merge (deepCopy .) (.labelSelector | empty | ternary (dict "labelSelector" (dict "matchLabels" (include "muninn.roleSelector" $ | fromYaml))) dict) | toJson }}
    {{- end }}
  {{- else if not .workload.zone }}
  topologySpreadConstraints:
    {{- range list $values.zoneLabel "kubernetes.io/hostname" | uniq }}
    # Not DoNotSchedule: the pods of a zone that is down must be able to start elsewhere.
    - topologyKey: {{ quote . }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- include "muninn.roleSelector" $ | nindent 10 }}
    {{- end }}
  {{- end }}
  {{- with .workload.group }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (set (include "muninn.selector" $root | fromYaml) "muninn/group" .)) }}
  affinity:
    podAntiAffinity:
      {{- if eq $own.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 8 }}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm: {{- toYaml $term | nindent 12 }}
      {{- end }}
  {{- end }}
  containers:
    - name: muninn
      image: {{ include "muninn.image" $root | quote }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      args:
        - -target={{ .workload.role }}
        - -data-dir=/data
        - -config.file=/etc/muninn/muninn.yaml
        - -config.expand-env
        - -runtime-config.file=/etc/muninn/runtime.yaml
        - -memberlist.nodename=$(POD_NAME)
        - -memberlist.advertise-addr=$(POD_IP)
        - -memberlist.join=dns+{{ $name }}-{{ .plan.plain | ternary "members" "seeds" }}.{{ $root.Release.Namespace }}.svc:7946
        - -memberlist.cluster-label={{ $name }}.{{ $root.Release.Namespace }}
        - -ingester.ring.instance-addr=$(POD_IP)
        - -ingester.ring.replication-factor={{ $values.replicationFactor }}
        {{- if $values.zones }}
        - -ingester.ring.zone-awareness-enabled=true
        - -store-gateway.sharding-ring.zone-awareness-enabled=true
        {{- end }}
        {{- with .workload.zone }}
        - -ingester.ring.instance-availability-zone={{ . }}
        - -store-gateway.sharding-ring.instance-availability-zone={{ . }}
        {{- end }}
        {{- /* A flag, because a pod of the previous release may restart with the new configuration file. */}}
        {{- if and (eq (toString $values.memberSecrets.generate) "false") (not .plan.memberSecret) (not (include "muninn.hasOwnSecret" .)) }}
        - -cluster.secret=none
        {{- end }}
        {{- with include "muninn.storageArgs" . | trim }}{{ nindent 8 . }}{{ end }}
        {{- range $own.extraArgs }}
        - {{ quote . }}
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        {{- with .plan.memberSecret }}
        - name: MUNINN_RPC_SECRET
          valueFrom:
            secretKeyRef: {name: {{ quote . }}, key: rpc-secret}
        - name: MUNINN_GOSSIP_KEYS
          valueFrom:
            secretKeyRef: {name: {{ quote . }}, key: gossip-keys}
        {{- end }}
        {{- with $own.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with $values.existingSecret }}
      envFrom:
        - secretRef:
            name: {{ quote . }}
      {{- end }}
      ports:
        - name: http
          containerPort: 8080
        - name: rpc
          containerPort: 9095
        - name: gossip
          containerPort: 7946
        - name: gossip-udp
          containerPort: 7946
          protocol: UDP
      readinessProbe:
        httpGet:
          port: http
          scheme: {{ include "muninn.scheme" $root | upper }}
          path: {{ include "muninn.pathPrefix" $root }}/ready
        periodSeconds: 5
        timeoutSeconds: 5
      # Not /ready: a long WAL replay, or a wait for other members, must not get the pod killed.
      livenessProbe:
        tcpSocket:
          port: http
        initialDelaySeconds: 30
        periodSeconds: 30
        timeoutSeconds: 5
        failureThreshold: 10
      lifecycle:
        preStop:
          # The Service goes on sending requests for a moment after the pod is marked for deletion.
          exec:
            command: [sleep, "5"]
      resources: {{- toYaml $resources | nindent 8 }}
      securityContext: {{- include "muninn.containerSecurity" $root | nindent 8 }}
      volumeMounts:
        - name: data
          mountPath: /data
        - name: config
          mountPath: /etc/muninn
          readOnly: true
        - name: compile-cache
          mountPath: /tmp
        {{- if $values.auth.enabled }}
        - name: muninn-auth
          mountPath: /etc/muninn-auth
          readOnly: true
        {{- end }}
        {{- if or $values.tls.http $values.tls.rpc }}
        - name: muninn-tls
          mountPath: /etc/muninn-tls
          readOnly: true
        {{- end }}
        {{- with $own.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: config
      configMap:
        name: {{ $name }}
    - name: compile-cache
      emptyDir: {}
    {{- if not .workload.group }}
    - name: data
      emptyDir: {}
    {{- end }}
    {{- if $values.auth.enabled }}
    - name: muninn-auth
      secret:
        secretName: {{ include "muninn.authSecret" $root | quote }}
        # The hashes, not the tokens.
        items:
          - {key: credentials.yaml, path: credentials.yaml}
    {{- end }}
    {{- if or $values.tls.http $values.tls.rpc }}
    - name: muninn-tls
      secret:
        secretName: {{ include "muninn.tlsSecret" $root | quote }}
    {{- end }}
    {{- with $own.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end -}}

{{/* Changes whenever the pods of a StatefulSet must. */}}
{{- define "muninn.rolloutId" -}}
{{- $plan := include "muninn.plan" . | fromJson }}
{{- $sets := list }}
{{- range $plan.workloads }}
  {{- if .group }}{{ $sets = append $sets (list .replicas (include "muninn.pod" (dict "root" $ "plan" $plan "workload" .))) }}{{ end }}
{{- end }}
{{- toJson $sets | sha256sum }}
{{- end -}}
