{{- $name := include "muninn.name" . }}
{{- if lt (int .Values.replicas) (int .Values.replicationFactor) }}
{{- fail (printf "replicas (%d) must be at least replicationFactor (%d)" (int .Values.replicas) (int .Values.replicationFactor)) }}
{{- end }}
{{- if not (has .Values.antiAffinity (list "required" "preferred")) }}
{{- fail "antiAffinity must be required or preferred" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  # Pods wait for each other at a cold start. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "muninn.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "muninn.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ toYaml .Values.config | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ $name }}
      imagePullSecrets: {{- toYaml .Values.image.pullSecrets | nindent 8 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "muninn.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "muninn.selector" . | nindent 20 }}
          {{- end }}
      containers:
        - name: muninn
          image: "{{ required "set image.repository to your build of the Dockerfile" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - -target=all
            - -data-dir=/data
            - -config.file=/etc/muninn/muninn.yaml
            - -config.expand-env
            - -runtime-config.file=/etc/muninn/runtime.yaml
            - -memberlist.nodename=$(POD_NAME)
            - -memberlist.advertise-addr=$(POD_IP)
            - -memberlist.join=dns+{{ $name }}-members.{{ .Release.Namespace }}.svc:7946
            - -memberlist.cluster-label={{ $name }}.{{ .Release.Namespace }}
            - -ingester.ring.instance-addr=$(POD_IP)
            - -ingester.ring.replication-factor={{ .Values.replicationFactor }}
            - -blocks-storage.backend=s3
            - -blocks-storage.s3.endpoint={{ required "set s3.endpoint, such as s3.eu-west-1.amazonaws.com" .Values.s3.endpoint }}
            - -blocks-storage.s3.bucket-name={{ required "set s3.bucket" .Values.s3.bucket }}
            {{- range .Values.extraArgs }}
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
          {{- with .Values.existingSecret }}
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
              scheme: {{ include "muninn.scheme" . | upper }}
              path: {{ include "muninn.pathPrefix" . }}/ready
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /etc/muninn
              readOnly: true
            - name: compile-cache
              mountPath: /tmp
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        - name: compile-cache
          emptyDir: {}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
