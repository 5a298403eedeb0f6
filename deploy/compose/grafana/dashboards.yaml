apiVersion: 1
providers:
  - name: Muninn
    type: file
    options:
      path: /etc/grafana/dashboards
