{{/* Always contains "muninn", which the alerts and the dashboard look for in the job label. */}}
{{- define "muninn.name" -}}
{{- $release := .Release.Name | trunc 44 | trimSuffix "-" -}}
{{- contains "muninn" $release | ternary $release (printf "%s-muninn" $release) -}}
{{- end -}}

{{- define "muninn.selector" -}}
app.kubernetes.io/name: muninn
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "muninn.labels" -}}
{{ include "muninn.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "muninn.scheme" -}}
{{- dig "server" "http_tls_config" "cert_file" "" .Values.config | empty | ternary "http" "https" -}}
{{- end -}}

{{- define "muninn.pathPrefix" -}}
{{- dig "server" "http_path_prefix" "" .Values.config | trimSuffix "/" -}}
{{- end -}}
