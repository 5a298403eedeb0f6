server:
  http_listen_port: 7000
  rpc_listen_port: 7000
querier:
  timeout: 5m
common:
  storage:
    backend: s3
blocks_storage:
  s3:
    sse:
      kms_encryption_context: team-a
  tsdb:
    dir: /data/heads
    retention_period: 1h
ingester:
  wal:
    dir: /data/./heads/wal
limits:
  out_of_order_time_window: 90m
  ingestion_burst_factor: 0.5
  ha_tracker_failover_timeout: 20s
  compactor_partial_block_deletion_delay: 1h
  s3_sse_kms_encryption_context: '["team-a"]'
# error: 15:23: blocks_storage.tsdb.retention_period: 1h is less than blocks_storage.tsdb.block_ranges_period (2h): samples would be deleted before their block range is complete
# error: 5:12: querier.timeout: 5m is more than server.http_server_write_timeout (2m): the connection would close before the query times out
# error: 3:20: server.rpc_listen_port: port 7000 is server.http_listen_port's too
# error: 18:10: ingester.wal.dir: /data/./heads/wal overlaps with blocks_storage.tsdb.dir (/data/heads)
# error: 12:31: blocks_storage.s3.sse.kms_encryption_context: 'team-a' must be a JSON object of strings: {"team":"a"}
# error: 8:14: blocks_storage.s3.bucket_name: must be set when the storage backend is s3 (common.storage.s3 also works)
# error: 8:14: blocks_storage.s3.endpoint: must be set when the storage backend is s3 (common.storage.s3 also works)
# error: 24:34: limits.s3_sse_kms_encryption_context: '["team-a"]' must be a JSON object of strings: {"team":"a"}
# error: 21:27: limits.ingestion_burst_factor: 0.5 must be 0 (off) or at least 1
# error: 22:32: limits.ha_tracker_failover_timeout: 20s must be at least ha_tracker_update_timeout + ha_tracker_update_timeout_jitter_max + 1s (21s)
# error: 23:43: limits.compactor_partial_block_deletion_delay: 1h must be 0 (never) or at least 4h: a slow upload looks incomplete too
