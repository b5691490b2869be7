# A development cluster on one machine. It does not authenticate clients, so every published port
# is bound to loopback. See docs/deploy/docker.md.
name: stratalog

x-store: &store s3://stratalog?endpoint=http://bucket:7070&region=us-east-1&pathStyle=true

# These keys open only the emulator, which publishes no port.
x-keys: &keys
  AWS_ACCESS_KEY_ID: &access development
  AWS_SECRET_ACCESS_KEY: &secret development-only

x-stratalog: &stratalog
  image: stratalog:local
  pull_policy: never
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

x-broker: &broker
  <<: *stratalog
  restart: unless-stopped
  stop_grace_period: 1m
  ulimits: { nofile: 65536 }
  depends_on:
    cluster-key: { condition: service_completed_successfully }
    bucket: { condition: service_started }
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      - "fetch('http://127.0.0.1:8080/syncz').then(({ ok }) => process.exit(ok ? 0 : 1))"
    interval: 5s
    start_period: 2m

x-settings: &settings
  <<: *keys
  STRATALOG_STORE_URL: *store
  STRATALOG_CLUSTER_PEERS: 1@broker-1:9192,2@broker-2:9192,3@broker-3:9192
  STRATALOG_CLUSTER_KEY_FILE: /etc/stratalog/cluster.key
  STRATALOG_INTERNAL_LISTEN: 0.0.0.0:9192
  STRATALOG_HTTP_LISTEN: 0.0.0.0:8080
  # Containers and programs on the host reach a broker at different addresses.
  STRATALOG_LISTENERS: CONTAINERS://0.0.0.0:9092,HOST://0.0.0.0:19092
  STRATALOG_LISTENER_SECURITY_PROTOCOL_MAP: CONTAINERS:PLAINTEXT,HOST:PLAINTEXT
  STRATALOG_NETWORK_UNAUTHENTICATED_ALLOW: 'true'

services:
  # Builds the image, and creates the brokers' shared key on the first start.
  cluster-key:
    <<: *stratalog
    build: { context: ../../release, dockerfile: ../infra/docker/Dockerfile }
    entrypoint: [sh, -c]
    command:
      - cd /etc/stratalog && { test -s cluster.key || head -c 32 /dev/urandom | base64 >cluster.key; }
    volumes: ['cluster-key:/etc/stratalog']

  broker-1:
    <<: *broker
    hostname: broker-1
    environment:
      <<: *settings
      STRATALOG_NODE_ID: 1
      STRATALOG_INTERNAL_ADVERTISED: broker-1:9192
      STRATALOG_ADVERTISED_LISTENERS: CONTAINERS://broker-1:9092,HOST://127.0.0.1:9092
    ports: ['127.0.0.1:9092:19092']
    volumes: ['broker-1:/var/lib/stratalog', 'cluster-key:/etc/stratalog:ro']

  broker-2:
    <<: *broker
    hostname: broker-2
    environment:
      <<: *settings
      STRATALOG_NODE_ID: 2
      STRATALOG_INTERNAL_ADVERTISED: broker-2:9192
      STRATALOG_ADVERTISED_LISTENERS: CONTAINERS://broker-2:9092,HOST://127.0.0.1:9093
    ports: ['127.0.0.1:9093:19092']
    volumes: ['broker-2:/var/lib/stratalog', 'cluster-key:/etc/stratalog:ro']

  broker-3:
    <<: *broker
    hostname: broker-3
    environment:
      <<: *settings
      STRATALOG_NODE_ID: 3
      STRATALOG_INTERNAL_ADVERTISED: broker-3:9192
      STRATALOG_ADVERTISED_LISTENERS: CONTAINERS://broker-3:9092,HOST://127.0.0.1:9094
    ports: ['127.0.0.1:9094:19092']
    volumes: ['broker-3:/var/lib/stratalog', 'cluster-key:/etc/stratalog:ro']

  gateway:
    <<: *stratalog
    restart: unless-stopped
    depends_on: [broker-1, broker-2, broker-3]
    command:
      - gateway
      - --open
      - --http=0.0.0.0:8080
      - --metrics=0.0.0.0:9492
      - --brokers=http://broker-1:8080,http://broker-2:8080,http://broker-3:8080
      - --store
      - *store
    environment: *keys
    ports: ['127.0.0.1:8080:8080']

  # An S3 server. Each folder of /buckets is a bucket.
  bucket:
    image: versity/versitygw:v1.12.0
    restart: unless-stopped
    command: [--quiet, --keep-alive, --port, ':7070', posix, /buckets]
    environment:
      ROOT_ACCESS_KEY: *access
      ROOT_SECRET_KEY: *secret
    volumes: ['bucket:/buckets/stratalog']

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus]
    ports: ['127.0.0.1:9090:9090']
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ../monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_AUTH_DISABLE_LOGIN_FORM: 'true'
      GF_AUTH_BASIC_ENABLED: 'false'
      GF_ANALYTICS_REPORTING_ENABLED: 'false'
      GF_ANALYTICS_CHECK_FOR_UPDATES: 'false'
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: 'false'
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dashboards/cluster.json
    ports: ['127.0.0.1:3000:3000']
    volumes:
      - ./grafana/datasources.yaml:/etc/grafana/provisioning/datasources/stratalog.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/stratalog.yaml:ro
      - ../monitoring/dashboards:/etc/dashboards:ro

volumes:
  broker-1:
  broker-2:
  broker-3:
  bucket:
  cluster-key:
  prometheus:
