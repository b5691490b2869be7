# Loads the dashboards that compose.yaml mounts.
apiVersion: 1
providers:
  - name: Stratalog
    type: file
    options: { path: /etc/dashboards }
