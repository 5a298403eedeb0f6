target: [all, nothing]
multitenancy_enabled: maybe
server:
  http_listen_port: eighty
  http_server_read_timeout: 30
  http_server_write_timeout: -5s
  log_level: verbose
  log_format: [json]
distributor: 5
ingester:
  wal:
    sync: { every: 1s }
    sync_interval: 0.5ms
querier:
  max_samples: 0
  max_concurrent: 2.5
limits:
  ingestion_rate: fast
  max_fetched_chunk_bytes_per_query: 5 apples
  drop_labels: { a: b }
  metric_relabel_configs:
    - action: explode
    - regexp: x
  blocked_queries: everything
# error: 1:9: target: "nothing" is not one of all, distributor, ingester, querier, query-frontend, store-gateway, compactor, ruler, sidecar, write, read, backend
# error: 2:23: multitenancy_enabled: "maybe" is not a boolean (true or false)
# error: 4:21: server.http_listen_port: "eighty" is not a whole number
# error: 5:29: server.http_server_read_timeout: "30" is not a duration (write it like 30s, 5m or 1h30m)
# error: 6:30: server.http_server_write_timeout: -5s must not be negative
# error: 7:14: server.log_level: "verbose" is not one of debug, info, warn, error
# error: 8:15: server.log_format: must be of type logfmt | json, not a list
# error: 9:14: distributor: must be a mapping of keys to values
# error: 12:11: ingester.wal.sync: must be of type auto | none | interval | commit, not a mapping
# error: 13:20: ingester.wal.sync_interval: "0.5ms" is not a whole number of milliseconds
# error: 15:16: querier.max_samples: 0 must not be less than 1
# error: 16:19: querier.max_concurrent: "2.5" is not a whole number
# error: 18:19: limits.ingestion_rate: "fast" is not a number
# error: 19:38: limits.max_fetched_chunk_bytes_per_query: "5 apples" is not a size (write bytes as a number, or like 100MiB)
# error: 20:16: limits.drop_labels: must be of type list of strings, not a mapping
# error: 22:15: limits.metric_relabel_configs.0.action: not a list of relabel rules: Invalid option: expected one of "replace"|"keep"|"drop"|"keepequal"|"dropequal"|"hashmod"|"labelmap"|"labeldrop"|"labelkeep"|"lowercase"|"uppercase"
# error: 23:7: limits.metric_relabel_configs.1: not a list of relabel rules: Unrecognized key: "regexp"
# error: 24:20: limits.blocked_queries: not a list of blocked queries: Invalid input: expected array, received string
