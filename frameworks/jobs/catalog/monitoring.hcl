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
  description = "Whether the mail server must offer TLS. Port 465 always has it"
  type        = bool
  default     = true
}

variable "team_alerts" {
  description = "Who gets a team's own alerts, as TEAM=URL or TEAM=MAIL_ADDRESS, separated by spaces"
  default     = ""
  sensitive   = true
}

variable "rules" {
  description = "More rules for Prometheus: the text of a file that begins with groups:"
  default     = ""
}

variable "scrape_configs" {
  description = "More targets for Prometheus: the text of a file that begins with scrape_configs:"
  default     = ""
  sensitive   = true
}

variable "machines" {
  description = "A regular expression for the host names of the machines that may run it"
  default     = ".*"
}

variable "image" {
  description = "The image with Prometheus 2.43 or newer"
  default     = "prom/prometheus:v3.17.1"
}

variable "alertmanager_image" {
  description = "The image with Alertmanager 0.25 or newer, and for port 465, 0.31 or newer"
  default     = "prom/alertmanager:v0.35.1"
}

variable "interval" {
  description = "The time between two scrapes, up to 1m"
  default     = "15s"
}

variable "size" {
  description = "The size of each copy's volume"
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

locals {
  teams = mezzo_team_alerts(var.team_alerts)

  # `mezzo install` reads settings back from the files of the installed job, which may be from an earlier release. It matches the
  # text around each variable, but lets an object's attribute match anything. So text that may change between releases belongs here.
  texts = {
    # Only the leading master lists the agents, so Prometheus asks all masters.
    # The Alertmanager on loopback is listed by itself, so that alerts go out while no scheduler can update this file.
    prometheus = <<-END
      rule_files: [alerts.yml, rules.yml]
      scrape_config_files: [scrape_configs.yml]
      alerting:
        alertmanagers:
          - static_configs:
              - targets: ["127.0.0.1:9093"%%{ for e in endpoints("monitoring") }, "$${e.address}:9093"%%{ endfor }]
      scrape_configs:
        - job_name: front-doors
          params: {scope: [backend]}
          body_size_limit: 100MB
          sample_limit: 50000
          static_configs: [{targets: [%%{ for door in front_doors() }"$${door}", %%{ endfor }]}]
          metric_relabel_configs:
            - {source_labels: [__name__], regex: "haproxy_backend_(http_responses_total|response_time_average_seconds)", action: keep}
            - {source_labels: [code], regex: 1xx|other, action: drop}
            - {source_labels: [proxy], regex: &route '(.+)\.([^.]+)\.[0-9]+(-grpc)?', action: keep}
            - {source_labels: [proxy], regex: *route, target_label: backend, replacement: $1}
            - {source_labels: [proxy], regex: *route, target_label: port, replacement: $2}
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

    routing = <<-END
      %{if var.smtp != ""}
      global:
        smtp_require_tls: ${var.smtp_tls}
        smtp_smarthost: |-
          ${var.smtp}
        smtp_from: |-
          ${var.mail_from}
        smtp_auth_username: |-
          ${var.smtp_user}
        smtp_auth_password: |-
          ${var.smtp_password}
      %{endif}
      route:
        receiver: people
        group_by: [alertname, team, job_name]
        group_wait: 10s
        routes:${local.teams.routes}
        - receiver: people
    END
  }
}

# The job must be in the team mezzo-monitoring, whose tasks get the files in /run/mezzo from the scheduler.
# Neither program has logins. Prometheus listens only on loopback, and the network lets only this team reach Alertmanager.
#
# The two copies are on different machines, because each has a volume. They collect the same metrics, and each Prometheus sends its
# alerts to both Alertmanagers, which tell each other what they have delivered.
job "monitoring" {
  count        = 2
  fit_machines = true

  constraint "hostname" { like = var.machines }

  task {
    image        = var.image
    cpus         = 0.2
    mem          = var.mem
    limits       = { cpus = 2 }
    networks     = ["cluster"]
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

    # The template follows the masters, the front doors and the other copy as they come and go.
    file "/run/mezzo/prometheus.yml" {
      template = true
      signal   = "SIGHUP"
      content  = <<-END
        global: {scrape_interval: ${var.interval}, evaluation_interval: ${var.interval}}
        ${local.texts.prometheus}
      END
    }

    file "/run/mezzo/rules.yml" { content = var.rules }
    file "/run/mezzo/scrape_configs.yml" { content = var.scrape_configs }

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

    # Without the last flag, Alertmanager would refuse to start if the cluster's range of addresses isn't a private one.
    args = [
      "--config.file=/run/mezzo/alertmanager.yml",
      "--web.listen-address=:9093",
      "--storage.path=/alertmanager/silences",
      "--cluster.peer=tasks.monitoring:9094",
      "--cluster.allow-insecure-public-advertise-address-discovery",
    ]

    volume "/alertmanager" { name = "mezzo-monitoring_data" }

    # Only `mezzo install` reads this, to keep the setting.
    file "/run/mezzo/team_alerts" { content = var.team_alerts }

    # The values are on lines of their own, where YAML needs no quotes.
    file "/run/mezzo/alertmanager.yml" {
      content = <<-END
        ${local.texts.routing}
        receivers:${local.teams.receivers}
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
