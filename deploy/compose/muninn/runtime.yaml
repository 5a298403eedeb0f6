# Limits per tenant. The nodes read this file again every 10 seconds.
overrides:
  demo:
    ingestion_rate: 50000
