# For one team: no tenant header, JSON logs.
multitenancy_enabled: false

server:
  log_format: json
