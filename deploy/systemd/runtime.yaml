# /etc/muninn/runtime.yaml: limits per tenant. A change needs no restart.
#
# overrides:
#   team-a:
#     compactor_blocks_retention_period: 90d
overrides: {}
