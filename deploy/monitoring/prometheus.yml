# A configuration of Prometheus for one cluster. The masters tell Prometheus about all daemons, so list only the masters here.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: mezzo
    scheme: https
    tls_config: &tls
      ca_file: /etc/prometheus/mezzo-ca.pem
    # Job schedulers answer only if this principal is among the monitors. See docs/monitoring.md.
    basic_auth: &login
      username: prometheus
      password_file: /etc/prometheus/mezzo-secret
    http_sd_configs:
      - {url: "https://10.0.0.1:5050/prometheus-targets", refresh_interval: 15s, tls_config: *tls, basic_auth: *login}
      - {url: "https://10.0.0.2:5050/prometheus-targets", refresh_interval: 15s, tls_config: *tls, basic_auth: *login}
      - {url: "https://10.0.0.3:5050/prometheus-targets", refresh_interval: 15s, tls_config: *tls, basic_auth: *login}
    # Agents are scraped through the leading master, which the label via names. Without the label, their series continue after a failover.
    metric_relabel_configs:
      - {action: labeldrop, regex: via}
    # The masters know only the job schedulers that `mezzo cluster` has set up. List others like this:
    # static_configs:
    #   - targets: ["10.0.0.1:5055"]
    #     labels: {daemon: scheduler}
