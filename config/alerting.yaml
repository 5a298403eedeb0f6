# Several tenants whose alerts go to one Alertmanager. See docs/rules/alerting.md.
ruler:
  alertmanager_url: http://localhost:9093
  # Where the links in alerts lead.
  external_url: http://localhost:8080
