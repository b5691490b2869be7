# Scrapes a secured cluster and its gateways. Paths are relative to this file. The alerts and the
# dashboards depend on the job names. See docs/deploy/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: stratalog
    # Remove these three settings for a cluster without TLS and authentication.
    scheme: https
    tls_config: { ca_file: ca.crt }
    basic_auth: { username: prometheus, password_file: prometheus.password }
    static_configs:
      # Use the names in the brokers' certificates.
      - targets: ['127.0.0.1:9392', '127.0.0.1:9393', '127.0.0.1:9394']
        labels: { cluster_name: main }

  # Remove this job if you run no standalone gateway.
  - job_name: stratalog-gateway
    static_configs:
      - targets: ['127.0.0.1:9492']
        labels: { cluster_name: main }
