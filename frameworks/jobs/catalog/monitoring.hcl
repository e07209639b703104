description = "Prometheus and Alertmanager with the shipped alerts, which also give each job's page its last day (Linux)"

variable "webhook" {
  description = "A URL that gets the alerts, in Alertmanager's format"
  default     = ""
  sensitive   = true
}

variable "smtp" {
  description = "A mail server that gets the alerts, as HOST:PORT"
  default     = ""
}

variable "mail_to" {
  description = "The addresses to mail the alerts to, separated by commas"
  default     = ""
}

variable "mail_from" {
  description = "The sender's address"
  default     = ""
}

variable "smtp_user" {
  description = "The name for the mail server, if it needs a login"
  default     = ""
}

variable "smtp_password" {
  description = "The password for the mail server"
  default     = ""
  sensitive   = true
}

variable "smtp_tls" {
  description = "Whether the mail server must offer TLS"
  type        = bool
  default     = true
}

variable "machines" {
  description = "A regular expression for the host names of the machines that may run it"
  default     = ".*"
}

variable "image" {
  description = "The image with Prometheus 2.42 or newer"
  default     = "prom/prometheus:v3.5.0"
}

variable "alertmanager_image" {
  description = "The image with Alertmanager 0.25 or newer"
  default     = "prom/alertmanager:v0.28.1"
}

variable "interval" {
  description = "The time between two scrapes, up to 1m"
  default     = "15s"
}

variable "size" {
  description = "The size of the volume"
  default     = "10GiB"
}

variable "keep" {
  description = "How long to keep metrics"
  default     = "15d"
}

variable "keep_size" {
  description = "How much of the volume the metrics may fill before the oldest are deleted"
  default     = "8GiB"
}

variable "mem" {
  description = "Memory of Prometheus, in MB"
  type        = number
  default     = 1024
}

# The job must be in the team mezzo-monitoring, whose tasks get the files in /run/mezzo from the scheduler.
# Neither program has logins, so both listen only on the loopback that they share.
job "monitoring" {
  constraint "hostname" { like = var.machines }

  task {
    image        = var.image
    cpus         = 0.2
    mem          = var.mem
    limits       = { cpus = 2 }
    kill_timeout = "1m"
    files        = { "/run/mezzo/alerts.yml" = mezzo_alerts() }

    args = [
      "--config.file=/run/mezzo/prometheus.yml",
      "--web.listen-address=127.0.0.1:9090",
      "--storage.tsdb.path=/prometheus/metrics",
      "--storage.tsdb.retention.time=${var.keep}",
      "--storage.tsdb.retention.size=${var.keep_size}",
    ]

    volume "/prometheus" {
      name = "mezzo-monitoring_data"
      size = var.size
    }

    # Only the leading master lists the agents, so Prometheus asks all masters. The template follows them as they come and go.
    file "/run/mezzo/prometheus.yml" {
      template = true
      signal   = "SIGHUP"
      content  = <<-END
        global: {scrape_interval: ${var.interval}, evaluation_interval: ${var.interval}}
        rule_files: [alerts.yml]
        alerting:
          alertmanagers: [{static_configs: [{targets: ["127.0.0.1:9093"]}]}]
        scrape_configs:
          - job_name: mezzo
            scheme: https
            tls_config: &tls {ca_file: /run/mezzo/ca.pem}
            basic_auth: &login {username: mezzo-metrics, password_file: /run/mezzo/metrics-secret}
            metric_relabel_configs: [{action: labeldrop, regex: via}]
            http_sd_configs:
        %%{ for master in masters() }
              - {url: "https://$${master}/prometheus-targets", refresh_interval: 15s, tls_config: *tls, basic_auth: *login}
        %%{ endfor }
      END
    }

    ready {
      number   = 9090
      path     = "/-/ready"
      loopback = true
    }
  }

  task "alertmanager" {
    lifecycle = "sidecar"
    image     = var.alertmanager_image
    cpus      = 0.1
    mem       = 128

    args = [
      "--config.file=/run/mezzo/alertmanager.yml",
      "--web.listen-address=127.0.0.1:9093",
      "--cluster.listen-address=",
      "--storage.path=/alertmanager/silences",
    ]

    volume "/alertmanager" { name = "mezzo-monitoring_data" }

    # The values are on lines of their own, where YAML needs no quotes.
    file "/run/mezzo/alertmanager.yml" {
      content = <<-END
        route: {receiver: people, group_by: [alertname, team, job_name], group_wait: 10s}
        receivers:
          - name: people
        %{if var.webhook != ""}
            webhook_configs:
              - url: |-
                  ${var.webhook}
        %{endif}
        %{if var.smtp != ""}
            email_configs:
              - send_resolved: true
                require_tls: ${var.smtp_tls}
                smarthost: |-
                  ${var.smtp}
                to: |-
                  ${var.mail_to}
                from: |-
                  ${var.mail_from}
                auth_username: |-
                  ${var.smtp_user}
                auth_password: |-
                  ${var.smtp_password}
        %{endif}
      END
    }
  }
}
