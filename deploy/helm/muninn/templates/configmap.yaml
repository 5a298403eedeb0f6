apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "muninn.name" . }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
data:
  muninn.yaml: | {{- toYaml .Values.config | nindent 4 }}
  runtime.yaml: | {{- toYaml .Values.runtimeConfig | nindent 4 }}
