# /etc/muninn/muninn.yaml. A change needs `systemctl restart muninn`.
# Every key: /usr/share/doc/muninn/docs/reference/configuration.md. Examples: /usr/share/doc/muninn/config.

data_dir: /var/lib/muninn

# Each request names its tenant in the header X-Scope-OrgID. With false there is one tenant and no header.
multitenancy_enabled: true

server:
  # This machine only, because there is no authentication yet. `auto` is all addresses once there are credentials.
  http_listen_address: 127.0.0.1
  http_listen_port: 8080

# auth:
#   credentials_file: /etc/muninn/credentials.yaml

# Without this section the bucket is the directory /var/lib/muninn/blocks.
# The keys go into /etc/default/muninn. A CA in the system's store is trusted.
# blocks_storage:
#   backend: s3
#   s3:
#     endpoint: s3.example.com
#     bucket_name: metrics

runtime_config:
  file: /etc/muninn/runtime.yaml

limits:
  # How long data is kept, such as 1y. 0 is forever.
  compactor_blocks_retention_period: 0
