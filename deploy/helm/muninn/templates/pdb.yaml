apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "muninn.name" . }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
spec:
  # Queries need all ingesters but one, however many there are.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "muninn.selector" . | nindent 6 }}
