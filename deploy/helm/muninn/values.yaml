image:
  # Required. No image is published: build the Dockerfile and push it to your registry.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Before you lower it, read "Scaling down" in docs/deploy.md.
replicas: 3
replicationFactor: 3

s3:
  # Both required. Further settings go into config.blocks_storage.s3.
  endpoint: ""
  bucket: ""

# A Secret whose keys become environment variables: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY,
# and whatever ${NAME} in `config` refers to.
existingSecret: ""

# Muninn's configuration file (docs/configuration.md). A change restarts the pods one by one.
config: {}
# The runtime file, with limits per tenant under `overrides`. A change needs no restart.
runtimeConfig:
  overrides: {}
extraArgs: []
# For certificates and credential files.
extraVolumes: []
extraVolumeMounts: []

persistence:
  size: 100Gi
  # Empty: the cluster's default.
  storageClass: ""

# See docs/sizing.md.
resources:
  requests:
    cpu: "2"
    memory: 4Gi

serviceAccount:
  # For a cloud role in place of access keys.
  annotations: {}

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  # Added to the endpoint: tlsConfig, authorization, interval and the like.
  endpoint: {}

# "required" keeps two pods off one machine; "preferred" allows it where machines are short.
antiAffinity: required
podAnnotations: {}
nodeSelector: {}
tolerations: []
terminationGracePeriodSeconds: 300
