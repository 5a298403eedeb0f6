# Limits per tenant. The nodes read this file again every 10 seconds.
overrides:
  demo:
    # Older samples are then read from the smaller, lossless copies.
    compactor_retention_raw: 7d
