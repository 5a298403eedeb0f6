apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "muninn.name" . }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.serviceAccount.annotations | nindent 4 }}
automountServiceAccountToken: false
