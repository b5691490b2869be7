# Scrapes the services of compose.yaml. The alerts and the dashboards depend on the job names.
global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: stratalog
    static_configs:
      - targets: ['broker-1:8080', 'broker-2:8080', 'broker-3:8080']
        labels: { cluster_name: compose }
  - job_name: stratalog-gateway
    static_configs:
      - targets: ['gateway:9492']
        labels: { cluster_name: compose }
