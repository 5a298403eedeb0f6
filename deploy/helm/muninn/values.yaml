# docs/start/kubernetes.md explains these values, and values.schema.json checks them.
# templates/_defaults.tpl repeats the defaults added since 0.2.0.

image:
  # Required. No image is published: build the Dockerfile and push it to your registry.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Pods of the role `all`, over all zones. Before you lower it, read "Scaling" in docs/start/kubernetes.md.
replicas: 3
replicationFactor: 3

# Empty: every pod runs all components. Otherwise each key is a -target: all, write, read, backend,
# distributor, ingester, query-frontend, querier, store-gateway, compactor or ruler.
roles: {}
#  write:
#    replicas: 6
#  read:
#    autoscaling: {minReplicas: 2, maxReplicas: 10, targetCPUUtilizationPercentage: 70}
#  backend:
#    persistence: {size: 200Gi}
# A role may also replace these values: resources, nodeSelector, tolerations, antiAffinity,
# topologySpreadConstraints, priorityClassName and terminationGracePeriodSeconds. It adds to these:
# persistence, podLabels, podAnnotations, extraArgs, extraEnv, extraVolumes and extraVolumeMounts.

# Three or more, chosen at installation: a short name, and the nodes' value of zoneLabel.
zones: {}
#  a: eu-west-1a
#  b: eu-west-1b
#  c: eu-west-1c
zoneLabel: topology.kubernetes.io/zone

s3:
  # Both required, unless config.blocks_storage.backend names another backend, such as azure or gcs.
  # Further settings go into config.blocks_storage.s3.
  endpoint: ""
  bucket: ""

# A Secret whose keys become environment variables: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY,
# and whatever ${NAME} in `config` refers to.
existingSecret: ""

# Muninn's configuration file (docs/reference/configuration.md). A change starts a rollout.
config: {}
# The runtime file, with limits per tenant under `overrides`. A change needs no restart.
runtimeConfig:
  overrides: {}
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The controller that replaces outdated pods of the StatefulSets.
rollout:
  # false: such a pod is updated only when you delete it.
  enabled: true
  # How long a pod must have been ready before the next one stops, or unready before it is replaced.
  minReadySeconds: 10
  resources:
    requests:
      cpu: 10m
      memory: 128Mi
    limits:
      memory: 512Mi

# The RPC secret and the gossip key, which encrypt the traffic between members.
memberSecrets:
  # auto: generate them at installation. false: run without, unless `config` has cluster.secret.
  generate: auto
  # Your own, with the keys rpc-secret and gossip-keys.
  existingSecret: ""

# Credentials for the HTTP port (docs/operate/security.md). Required, unless you open the port to
# all pods with config.server.http_listen_address: "::".
auth:
  enabled: false
  # Each gets a token in the Secret NAME-auth, as do `admin` and `metrics`, which the chart adds.
  credentials: {}
  #  prometheus: {tenants: [team-a], scopes: [write]}
  # Your own, with the key credentials.yaml, and the tokens `admin` and `metrics`.
  existingSecret: ""

tls:
  http: false
  # Certificates between members, in place of the key that memberSecrets gives.
  rpc: false
  # With tls.crt, tls.key and ca.crt. Empty: a generated certificate, valid for ten years.
  existingSecret: ""

ingress:
  enabled: false
  host: ""
  className: ""
  # These add to or replace the chart's, which lift the limits of nginx and OpenShift's router.
  annotations: {}
  # The Secret with the host's certificate. Empty: no TLS.
  tlsSecret: ""
  # Set it if something in front of Muninn authenticates the callers.
  allowUnauthenticated: false

# Closes the RPC and gossip ports to other pods.
networkPolicy:
  enabled: true
  # NetworkPolicyPeers that may reach the HTTP port. Empty: all.
  httpFrom: []

persistence:
  size: 100Gi
  # Empty: the cluster's default.
  storageClass: ""

# With persistence.size, enough for a million series: the medium example of docs/operate/sizing.md.
# 512Mi, the minimum, holds 10,000 series. Caches, heaps and threads follow the memory limit.
resources:
  requests:
    cpu: "2"
    memory: 4Gi
# Without resources.limits.memory, the request is also the limit. A running StatefulSet that has no
# limit keeps none.
defaultMemoryLimit: true

# The user and group of all pods: a number, or none to let the cluster assign them.
# auto: none on OpenShift, and 1000 elsewhere.
userId: auto

serviceAccount:
  # For workload identity in place of access keys.
  annotations: {}

# These two need the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  # Added to the endpoint: tlsConfig, authorization, interval and the like.
  endpoint: {}
prometheusRule:
  enabled: false
  labels: {}

# "required" keeps two ingesters, store-gateways or compactors off one machine; "preferred" allows
# it where machines are short.
antiAffinity: required
# Empty: pods that are not bound to a zone prefer to spread over zones and machines.
topologySpreadConstraints: []
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
terminationGracePeriodSeconds: 300
