# Three Muninn nodes with S3, Redis, Prometheus, Alertmanager and Grafana: see docs/start/cluster.md.
# Nothing here asks for a password, so ports are published on loopback only.
name: muninn

x-s3-credentials: &s3-credentials
  AWS_ACCESS_KEY_ID: ${S3_ACCESS_KEY:-muninn}
  AWS_SECRET_ACCESS_KEY: ${S3_SECRET_KEY:-muninn-example}

x-node: &node
  build: ../..
  command:
    - -target=all
    - -data-dir=/data
    # Open to the other containers. Browsers are served only under these names.
    - "-server.http-listen-address=::"
    - -server.http-allowed-hosts=localhost,muninn
    - -cluster.secret-file=/secret/cluster.secret
    - -runtime-config.file=/etc/muninn/runtime.yaml
    - -memberlist.join=muninn-1:7946,muninn-2:7946,muninn-3:7946
    - -memberlist.cluster-label=muninn-compose
    - -blocks-storage.backend=s3
    - -blocks-storage.s3.endpoint=s3:8333
    - -blocks-storage.s3.insecure=true
    - -blocks-storage.s3.region=us-east-1
    - -blocks-storage.s3.bucket-name=muninn
    - -query-frontend.results-cache.backend=redis
    - -query-frontend.results-cache.redis.endpoint=redis:6379
    - -ruler-storage.backend=local
    - -ruler-storage.local.directory=/etc/muninn/rules
    - -ruler.alertmanager-url=http://alertmanager:9093
    - -ruler.external.url=http://localhost:8080
  environment: *s3-credentials
  networks:
    default:
      # One name for all running nodes, in place of a load balancer.
      aliases: [muninn]
  depends_on:
    create-bucket:
      condition: service_completed_successfully
    create-secret:
      condition: service_completed_successfully
    redis:
      condition: service_started
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - 'fetch("http://127.0.0.1:8080/ready").then(({ ok }) => process.exit(ok ? 0 : 1))'
    interval: 10s
    start_period: 5m
  stop_grace_period: 2m
  restart: unless-stopped

services:
  # The host name is a node's name in the ring, so it must outlive the container.
  muninn-1:
    <<: *node
    hostname: muninn-1
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["muninn-1:/data", "secret:/secret:ro", "./muninn:/etc/muninn:ro"]
  muninn-2:
    <<: *node
    hostname: muninn-2
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["muninn-2:/data", "secret:/secret:ro", "./muninn:/etc/muninn:ro"]
  muninn-3:
    <<: *node
    hostname: muninn-3
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["muninn-3:/data", "secret:/secret:ro", "./muninn:/etc/muninn:ro"]
  # The nodes encrypt their traffic with this secret. In their image, /data belongs to their user.
  create-secret:
    build: ../..
    working_dir: /data
    entrypoint:
      - sh
      - -c
      - umask 077; test -s cluster.secret || head -c 32 /dev/urandom | base64 > cluster.secret
    volumes: ["secret:/data"]

  s3:
    image: &seaweedfs chrislusf/seaweedfs:4.18
    command:
      - server
      - -s3
      - -ip=s3
      - -ip.bind=0.0.0.0
      - -master.volumePreallocate=false
    environment: *s3-credentials
    volumes: ["s3:/data"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8333/healthz"]
      interval: 5s
      start_period: 1m
    restart: unless-stopped
  create-bucket:
    image: *seaweedfs
    entrypoint: [sh, -c, "echo s3.bucket.create -name muninn | weed shell -master=s3:9333"]
    depends_on:
      s3:
        condition: service_healthy

  redis:
    image: redis:7.2
    command: [--save, "", --maxmemory, 256mb, --maxmemory-policy, allkeys-lru]
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus
    restart: unless-stopped

  alertmanager:
    image: prom/alertmanager:v0.28.1
    ports: ["127.0.0.1:9093:9093"]
    volumes: ["./alertmanager.yml:/etc/alertmanager/alertmanager.yml:ro"]
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Editor
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/muninn.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/datasources.yaml:/etc/grafana/provisioning/datasources/muninn.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/muninn.yaml:ro
      - ../monitoring/dashboard.json:/etc/grafana/dashboards/muninn.json:ro
    restart: unless-stopped

volumes:
  muninn-1:
  muninn-2:
  muninn-3:
  secret:
  s3:
  prometheus:
