{{/*
What a role runs. A role with a group has volumes and is a StatefulSet; the pods of a group share a
disruption budget and take turns in a rollout. The first role with a component gets its requests.
*/}}
{{- define "muninn.roleTable" -}}
- {role: distributor, runs: [distributor]}
- {role: ingester, runs: [ingester], group: ingester, zoned: true}
- {role: query-frontend, runs: [query-frontend]}
- {role: querier, runs: [querier]}
- {role: store-gateway, runs: [store-gateway], group: store-gateway, zoned: true}
- {role: compactor, runs: [compactor], group: compactor}
- {role: ruler, runs: [ruler]}
- {role: write, runs: [distributor, ingester], group: ingester, zoned: true}
- {role: read, runs: [query-frontend, querier]}
- {role: backend, runs: [store-gateway, compactor, ruler], group: store-gateway, zoned: true}
- role: all
  runs: [distributor, ingester, query-frontend, querier, store-gateway, compactor, ruler]
  group: ingester
  zoned: true
{{- end -}}

{{/*
What the values and the running release come to, as JSON:
  workloads     a StatefulSet or Deployment each, with the values of its role
  services      component: the Service that takes its requests
  plain         only the role `all` without zones
  connected     Helm can read the cluster, which `helm template` cannot
  live          name: what matters of this release's running StatefulSets
  memberSecret  the Secret with the RPC secret and the gossip key, if there is one
  protocol      the settings in which members must agree to reach each other
*/}}
{{- define "muninn.plan" -}}
{{- include "muninn.defaults" . }}
{{- $name := include "muninn.name" . }}
{{- $roles := .Values.roles | default (dict "all" dict) }}
{{- $zones := .Values.zones | default dict }}

{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $live := dict }}
{{- range $found.items }}
  {{- $labels := .metadata.labels | default dict }}
  {{- if and (eq (get $labels "app.kubernetes.io/name") "muninn") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
    {{- $_ := set $live .metadata.name (dict
      "replicas" .spec.replicas
      "pods" (max .spec.replicas (dig "status" "replicas" 0 .))
      "group" (get $labels "muninn/group" | default "ingester")
      "protocol" (dig "annotations" "muninn/protocol" "" .metadata)
      "unlimited" (empty (dig "resources" "limits" "memory" "" (first .spec.template.spec.containers)))) }}
  {{- end }}
{{- end }}

{{- $workloads := list }}
{{- $services := dict }}
{{- range $row := include "muninn.roleTable" . | fromYamlArray }}
{{- if hasKey $roles .role }}
  {{- $own := get $roles .role | default dict }}
  {{- $values := dict }}
  {{- range list "resources" "nodeSelector" "tolerations" "antiAffinity" "topologySpreadConstraints" "priorityClassName" "terminationGracePeriodSeconds" "autoscaling" }}
    {{- $_ := set $values . (hasKey $own . | ternary (index $own .) (index $.Values .)) }}
  {{- end }}
  {{- range list "persistence" "podLabels" "podAnnotations" }}
    {{- $_ := set $values . (mergeOverwrite dict (get $.Values . | default dict) (get $own . | default dict)) }}
  {{- end }}
  {{- range list "extraArgs" "extraEnv" "extraVolumes" "extraVolumeMounts" }}
    {{- $_ := set $values . (concat (get $.Values . | default list) (get $own . | default list)) }}
  {{- end }}

  {{- $default := .zoned | empty | ternary 2 (max 3 (len $zones)) }}
  {{- $replicas := dig "replicas" (eq .role "all" | ternary $.Values.replicas $default) $own | int }}
  {{- $service := eq .role "all" | ternary $name (printf "%s-%s" $name .role) }}
  {{- if or $replicas $values.autoscaling }}
    {{- range .runs }}{{ $_ := set $services . (get $services . | default $service) }}{{ end }}
  {{- end }}
  {{- $base := dict "role" .role "group" (.group | default "") "service" $service "values" $values }}
  {{- if and .zoned $zones }}
    {{- if mod $replicas (len $zones) }}
      {{- fail (printf "the replicas of the role %s (%d) must be a multiple of the number of zones (%d)" .role $replicas (len $zones)) }}
    {{- end }}
    {{- range $zone, $_ := $zones }}
      {{- $workloads = append $workloads (merge (dict "name" (printf "%s-%s" $service $zone) "zone" $zone "replicas" (div $replicas (len $zones))) $base) }}
    {{- end }}
  {{- else }}
    {{- $workloads = append $workloads (merge (dict "name" $service "replicas" $replicas) $base) }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* To change its volumes, a StatefulSet is deleted with --cascade=orphan. Its pods go on running. */}}
{{- range $set := $workloads }}
  {{- if and $.Release.IsUpgrade .group (not (hasKey $live .name)) }}
    {{- $pods := list }}
    {{- /* By the highest ordinal, since nothing replaces a pod that has gone. */}}
    {{- $replicas := 0 }}
    {{- range (lookup "v1" "Pod" $.Release.Namespace "").items }}
      {{- if and (regexMatch (printf "^%s-[0-9]+$" $set.name) .metadata.name) (eq (dig "labels" "app.kubernetes.io/instance" "" .metadata) $.Release.Name) }}
        {{- $pods = append $pods . }}
        {{- $replicas = max $replicas (.metadata.name | splitList "-" | last | atoi | add1) }}
      {{- end }}
    {{- end }}
    {{- with $pods }}
      {{- $_ := set $live $set.name (dict
        "replicas" $replicas
        "pods" $replicas
        "group" $set.group
        "unlimited" (empty (dig "resources" "limits" "memory" "" (first (first .).spec.containers)))) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $secret := .Values.memberSecrets.existingSecret | default "" }}
{{- if not $secret }}
  {{- $generated := printf "%s-members" $name }}
  {{- $generate := toString .Values.memberSecrets.generate }}
  {{- if or (eq $generate "true") (and (eq $generate "auto") $found (or (not $live) (lookup "v1" "Secret" .Release.Namespace $generated))) }}
    {{- $secret = $generated }}
  {{- end }}
{{- end }}

{{- $protocol := list }}
{{- with $secret }}{{ $protocol = append $protocol (print "memberSecrets from " .) }}{{ end }}
{{- if .Values.tls.rpc }}{{ $protocol = append $protocol (print "tls.rpc from " (include "muninn.tlsSecret" .)) }}{{ end }}

{{- toJson (dict
  "workloads" $workloads
  "services" $services
  "plain" (and (eq (len $workloads) 1) (hasKey $roles "all"))
  "connected" (not (empty $found))
  "live" $live
  "memberSecret" $secret
  "protocol" (join " and " $protocol)) }}
{{- end -}}
