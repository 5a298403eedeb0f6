apiVersion: v1
kind: Service
metadata:
  name: {{ include "muninn.name" . }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
spec:
  selector: {{- include "muninn.selector" . | nindent 4 }}
  ports:
    - name: http
      port: 8080
      targetPort: http
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "muninn.name" . }}-members
  labels: {{- include "muninn.labels" . | nindent 4 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  # A pod becomes ready only after it has found the others by this name.
  publishNotReadyAddresses: true
  selector: {{- include "muninn.selector" . | nindent 4 }}
  ports:
    - name: http
      port: 8080
      targetPort: http
    - name: gossip
      port: 7946
      targetPort: gossip
