{{- include "muninn.defaults" . }}
{{- if .Values.ingress.enabled }}
{{- $ingress := .Values.ingress }}
{{- if not (or .Values.auth.enabled $ingress.allowUnauthenticated (dig "auth" "credentials_file" "" .Values.config)) }}
  {{- fail "the Ingress would let anybody read, write and delete every tenant: set auth.enabled, or ingress.allowUnauthenticated if a proxy authenticates" }}
{{- end }}
{{- $host := required "set ingress.host" $ingress.host }}
{{- $services := (include "muninn.plan" . | fromJson).services }}
{{- $queries := get $services "query-frontend" | default $services.querier }}
{{- $prometheus := dig "api" "prometheus_http_prefix" "/prometheus" .Values.config | trimSuffix "/" }}
{{- $paths := dict
  "distributor" (list "/api/v1/push" "/api/v1/write" "/otlp" "/api/v1/otlp" "/api/v1/receive" "/api/prom/push" "/prometheus/api/v1/write")
  "compactor" (list "/api/v1/upload" "/compactor")
  "store-gateway" (list "/store-gateway")
  "ruler" (list "/ruler" (print $prometheus "/config")) }}
{{- $prefix := include "muninn.pathPrefix" . }}
{{- $routes := dict ($prefix | default "/") $queries }}
{{- range $component, $list := $paths }}
  {{- $service := get $services $component | default $queries }}
  {{- if ne $service $queries }}
    {{- range $list }}{{ $_ := set $routes (print $prefix .) $service }}{{ end }}
  {{- end }}
{{- end }}
{{- /*
nginx takes 1 MiB by default, stores a body before it passes it on, and waits 60 s for a response; OpenShift's router waits 30 s.
A block's index has no useful bound, and Muninn limits each route's body itself. A query may take 2 minutes.
*/}}
{{- $annotations := dict
  "nginx.ingress.kubernetes.io/proxy-body-size" "0"
  "nginx.ingress.kubernetes.io/proxy-request-buffering" "off"
  "nginx.ingress.kubernetes.io/proxy-read-timeout" "300"
  "nginx.org/client-max-body-size" "0"
  "nginx.org/proxy-read-timeout" "300s"
  "haproxy.router.openshift.io/timeout" "300s" }}
{{- range $key, $value := $ingress.annotations | default dict }}{{ $_ := set $annotations $key $value }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "muninn.name" . }}
  labels: {{- include "muninn.labels" . | nindent 4 }}
  annotations: {{- include "muninn.annotations" (list $ $annotations) | nindent 4 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - hosts: [{{ quote $host }}]
      secretName: {{ quote . }}
  {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          {{- /* Longer paths first, for controllers that take the first match. */}}
          {{- range keys $routes | sortAlpha | reverse }}
          - path: {{ quote . }}
            pathType: Prefix
            backend:
              service:
                name: {{ get $routes . }}
                port:
                  name: http
          {{- end }}
{{- end }}
