{{- /* Refuses values that cannot work, and changes that would take a running cluster down. */}}
{{- $plan := include "muninn.plan" . | fromJson }}
{{- $factor := int .Values.replicationFactor }}

{{- $ingesters := 0 }}
{{- $names := list }}
{{- range $plan.workloads }}
  {{- $names = append $names .name }}
  {{- if eq .group "ingester" }}{{ $ingesters = add $ingesters (int .replicas) }}{{ end }}
  {{- /* Kubernetes appends a hash to it in a label of at most 63 characters. */}}
  {{- if gt (len .name) (empty .group | ternary 63 52) }}
    {{- fail (printf "the name %s is too long for Kubernetes: shorten the name of the release or of the zones" .name) }}
  {{- end }}
  {{- with .values.autoscaling }}
    {{- if gt (int .minReplicas) (int .maxReplicas) }}{{ fail "autoscaling.minReplicas must not exceed maxReplicas" }}{{ end }}
  {{- end }}
  {{- if and .values.autoscaling (not .values.autoscaling.metrics) (not (dig "requests" "cpu" "" (.values.resources | default dict))) }}
    {{- fail (printf "roles.%s.autoscaling needs resources.requests.cpu" .role) }}
  {{- end }}
  {{- range $key, $_ := .values.podLabels }}
    {{- if or (hasPrefix "muninn/" $key) (has $key (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component")) }}
      {{- fail (printf "podLabels must not set %s, by which the chart selects pods" $key) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if lt (int $ingesters) $factor }}
  {{- fail (printf "replicas (%d) must be at least replicationFactor (%d), counting the roles with an ingester" $ingesters $factor) }}
{{- end }}
{{- range list "distributor" "querier" "store-gateway" "compactor" }}
  {{- if not (hasKey $plan.services .) }}{{ fail (printf "roles: no pod runs the %s" .) }}{{ end }}
{{- end }}
{{- if and (not $plan.services.ruler) (ne (toString (.Values.config.ruler).enabled) "false") }}
  {{- fail "roles: no pod runs the ruler; add one, or set config.ruler.enabled to false" }}
{{- end }}
{{- if and .Values.zones (lt (len .Values.zones) (int (max 3 $factor))) }}
  {{- fail (printf "zones: name at least %d, or a whole zone cannot be spared" (max 3 $factor)) }}
{{- end }}

{{- range $name, $set := $plan.live }}
  {{- if and (eq .group "ingester") .pods (not (has $name $names)) }}
    {{- fail (printf "these roles and zones would delete the StatefulSet %s, whose ingesters have samples that are not in the bucket: see \"Changing the layout\" in docs/start/kubernetes.md" $name) }}
  {{- end }}
  {{- if and .pods $.Values.rollout.enabled (hasKey . "protocol") (ne .protocol $plan.protocol) }}
    {{- fail (printf "running pods (with %s) could not reach new ones (with %s), so they cannot be replaced in turn: see \"Secrets between members\" in docs/start/kubernetes.md" (.protocol | default "neither memberSecrets nor tls.rpc") ($plan.protocol | default "neither memberSecrets nor tls.rpc")) }}
  {{- end }}
{{- end }}

{{- /* The pods would refuse to start. */}}
{{- range $plan.workloads }}
  {{- $config := $.Values.config }}
  {{- if not (or $.Values.auth.enabled ($config.auth).credentials_file (hasKey ($config.server | default dict) "http_listen_address") (include "muninn.hasFlag" (list . "auth.credentials-file|server.http-listen-address"))) }}
    {{- fail "without credentials, every pod of this Kubernetes cluster could read, write and delete every tenant. Add one of these to the values:\n  auth: {enabled: true}                           with a credential for each client: see \"Security\" in docs/start/kubernetes.md\n  config: {server: {http_listen_address: \"::\"}}   to leave port 8080 open, as for running senders that have no token" }}
  {{- end }}
  {{- if not (or $plan.memberSecret (eq (toString $.Values.memberSecrets.generate) "false") (include "muninn.hasOwnSecret" (dict "root" $ "workload" .))) }}
    {{- fail "the members have no secret for gossip and RPC, and the chart generates one only in `helm install`. Add one of these to the values:\n  memberSecrets: {existingSecret: NAME}   for a new installation\n  memberSecrets: {generate: false}        for one that runs without a secret: \"Secrets between members\" in docs/start/kubernetes.md turns it on without an outage" }}
  {{- end }}
{{- end }}
