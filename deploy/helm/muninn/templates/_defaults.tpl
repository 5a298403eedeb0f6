{{/*
The defaults that values.yaml has gained since 0.2.0. `helm upgrade --reuse-values` takes the previous
chart's values.yaml in place of this one's, and a template cannot read that file.
*/}}
{{- define "muninn.addedValues" -}}
roles: {}
zones: {}
zoneLabel: topology.kubernetes.io/zone
extraEnv: []
rollout:
  enabled: true
  minReadySeconds: 10
  resources: {requests: {cpu: 10m, memory: 128Mi}, limits: {memory: 512Mi}}
memberSecrets: {generate: auto, existingSecret: ""}
auth: {enabled: false, credentials: {}, existingSecret: ""}
tls: {http: false, rpc: false, existingSecret: ""}
ingress: {enabled: false, host: "", className: "", annotations: {}, tlsSecret: "", allowUnauthenticated: false}
networkPolicy: {enabled: true, httpFrom: []}
defaultMemoryLimit: true
prometheusRule: {enabled: false, labels: {}}
topologySpreadConstraints: []
podLabels: {}
priorityClassName: ""
userId: auto
{{- end -}}

{{/* Adds those that are missing to .Values. A template that reads one includes this or the plan first. */}}
{{- define "muninn.defaults" -}}
{{- /* An empty section of `config` would replace what the chart puts there, such as the credentials. */}}
{{- range $key, $section := .Values.config }}
  {{- if kindIs "invalid" $section }}{{ $_ := unset $.Values.config $key }}{{ end }}
{{- end }}
{{- range $key, $default := include "muninn.addedValues" . | fromYaml }}
  {{- $given := index $.Values $key }}
  {{- if kindIs "invalid" $given }}
    {{- $_ := set $.Values $key $default }}
  {{- else if kindIs "map" $default }}
    {{- /* Not `merge`, which takes false and 0 for missing. */}}
    {{- range $field, $value := $default }}
      {{- if not (hasKey $given $field) }}{{ $_ := set $given $field $value }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end -}}
