apiVersion: 1
datasources:
  # The dashboard reads from Prometheus, so that it still works when Muninn does not.
  - name: Prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
  - name: Muninn
    type: prometheus
    access: proxy
    url: http://muninn:8080/prometheus
    jsonData:
      httpHeaderName1: X-Scope-OrgID
    secureJsonData:
      httpHeaderValue1: demo
