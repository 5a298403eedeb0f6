# Limits per tenant. The nodes read this file again every 10 seconds.
#
# overrides:
#   demo:
#     compactor_blocks_retention_period: 90d
overrides: {}
