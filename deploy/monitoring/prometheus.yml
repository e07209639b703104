# A configuration of Prometheus for the cluster in docs/manual-setup.md. List all masters, agents and job schedulers of a cluster in one job.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: mezzo
    scheme: https
    tls_config:
      ca_file: /etc/prometheus/mezzo-ca.pem
    basic_auth:
      username: prometheus
      password_file: /etc/prometheus/mezzo-secret
    static_configs:
      - targets: ["10.0.0.1:5050", "10.0.0.2:5051"]
      # Job schedulers need monitors = ["prometheus"] in their configuration. By the label, an alert can tell that all of them are down.
      - targets: ["10.0.0.1:5055"]
        labels: {daemon: scheduler}
    # Agents that joined with a token are scraped through the master. docs/monitoring.md shows how to list them.
    file_sd_configs:
      - files: [/etc/prometheus/mezzo-agents*.json]
