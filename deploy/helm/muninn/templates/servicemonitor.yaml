{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "muninn.name" . }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "muninn.selector" . | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: http
      scheme: {{ include "muninn.scheme" . }}
      path: {{ include "muninn.pathPrefix" . }}/metrics
      # The pod's name stays when its address changes.
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
      {{- with .Values.serviceMonitor.endpoint }}{{ toYaml . | nindent 6 }}{{ end }}
{{- end }}
