global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/alerts.yaml

scrape_configs:
  # The alerts and the dashboard look for jobs with "muninn" in their name.
  - job_name: muninn
    static_configs:
      - targets: ["muninn-1:8080", "muninn-2:8080", "muninn-3:8080"]

remote_write:
  - url: http://muninn:8080/api/v1/push
    headers:
      X-Scope-OrgID: demo
    queue_config:
      # Otherwise Prometheus drops what a rate limit rejects, such as its backlog after an outage.
      retry_on_http_429: true
