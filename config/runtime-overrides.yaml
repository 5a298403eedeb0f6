# Limits that differ from the defaults, reloaded every 10 s: muninn -runtime-config.file=config/runtime-overrides.yaml
# An invalid file is not applied: the previous limits stay in effect, and the log and GET /runtime_config show the error.

overrides:
  team-a: &big
    ingestion_rate: 100000
    ingestion_burst_size: 500000
    max_global_series_per_user: 1000000
  team-b:
    <<: *big
    out_of_order_time_window: 30d
  untrusted:
    max_global_series_per_user: 10000
    max_fetched_series_per_query: 5000

# These override distributor.instance_limits and ingester.instance_limits of this process.
distributor_limits:
  max_inflight_push_requests: 4000
ingester_limits:
  max_series: 3000000
