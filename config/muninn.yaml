# One process, one directory: the defaults, as a starting point.
# Every key with its flag, default and meaning: docs/reference/configuration.md. Effective values: muninn -config.file=… -print.config

# All components in this process.
target: all

# Write-ahead log, heads and the local bucket are subdirectories of this directory. In the Docker image this is the volume /data.
data_dir: ./data

# Each request names its tenant in the header X-Scope-OrgID. With false there is one tenant, "anonymous", and no header.
multitenancy_enabled: true

server:
  http_listen_address: auto # this machine only, or all addresses with credentials; "::" is always all
  http_listen_port: 8080
  log_level: info # debug | info | warn | error
  log_format: logfmt # logfmt | json

distributor:
  max_recv_msg_size: 100MiB # per push, before and after decompression
  instance_limits:
    max_inflight_push_requests: 2000

blocks_storage:
  tsdb:
    retention_period: 13h # of the local copy only; older data is read from the bucket

querier:
  max_concurrent: 20
  timeout: 2m
  max_samples: 50000000

frontend:
  log_queries_longer_than: 0s # slower queries are logged; 0 disables it

ruler:
  alertmanager_url: "" # such as http://localhost:9093

# Default per-tenant limits; runtime-overrides.yaml overrides them per tenant, without a restart.
limits:
  compactor_blocks_retention_period: 0 # how long data is kept, such as 1y; 0 is forever
  ingestion_rate: -1 # samples per second; -1 is no limit
  max_global_series_per_user: 0 # 0 is as many as fit into memory
