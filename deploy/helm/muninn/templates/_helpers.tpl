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

{{/* Takes the root and an object's own annotations. `npm run build` writes the file. Not for pod templates, where a change restarts pods. */}}
{{- define "muninn.annotations" -}}
{{- $annotations := deepCopy (last . | default dict) }}
{{- with (first .).Files.Get "files/revision" | trim }}{{ $_ := set $annotations "muninn/revision" . }}{{ end }}
{{- toYaml $annotations }}
{{- end -}}

{{- define "muninn.scheme" -}}
{{- or .Values.tls.http (dig "server" "http_tls_config" "cert_file" "" .Values.config) | empty | ternary "http" "https" -}}
{{- end -}}

{{- define "muninn.pathPrefix" -}}
{{- dig "server" "http_path_prefix" "" .Values.config | trimSuffix "/" -}}
{{- end -}}

{{- define "muninn.image" -}}
{{ required "set image.repository to your build of the Dockerfile" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{/* The name that every certificate must have, whichever pod is called. */}}
{{- define "muninn.serverName" -}}
{{ include "muninn.name" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "muninn.authSecret" -}}
{{- .Values.auth.existingSecret | default (printf "%s-auth" (include "muninn.name" .)) -}}
{{- end -}}

{{- define "muninn.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "muninn.name" .)) -}}
{{- end -}}

{{/* For the rollout controller and the scale-down job, which no selector of the members may match. */}}
{{- define "muninn.toolSelector" -}}
app.kubernetes.io/name: muninn-tools
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "muninn.podSecurity" -}}
runAsNonRoot: true
{{- /* OpenShift assigns these from the namespace's range, and rejects others. */}}
{{- $id := .Values.userId }}
{{- if eq (toString $id) "auto" }}{{ $id = .Capabilities.APIVersions.Has "security.openshift.io/v1" | ternary "none" 1000 }}{{ end }}
{{- if ne (toString $id) "none" }}
runAsUser: {{ int64 $id }}
runAsGroup: {{ int64 $id }}
fsGroup: {{ int64 $id }}
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "muninn.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* What the pods of the rollout controller and the scale-down job have in common. */}}
{{- define "muninn.toolPod" -}}
imagePullSecrets: {{- toYaml .Values.image.pullSecrets | nindent 2 }}
securityContext: {{- include "muninn.podSecurity" . | nindent 2 }}
nodeSelector: {{- toYaml .Values.nodeSelector | nindent 2 }}
tolerations: {{- toYaml .Values.tolerations | nindent 2 }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end -}}
