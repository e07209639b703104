description = "The front door: HAProxy on ports 80 and 443, for the routes of all teams (Linux)"

variable "machines" {
  description = "A regular expression for the host names of the machines that get a front door"
  default     = ".*"
}

variable "image" {
  description = "The image with HAProxy 2.6 or newer, or none for the machines' own"
  default     = "haproxy:3.0"
}

variable "haproxy" {
  description = "The name or the path of HAProxy's program"
  default     = "haproxy"
}

variable "http_port" {
  description = "The machines' port for HTTP"
  default     = 80
}

variable "https_port" {
  description = "The machines' port for HTTPS"
  default     = 443
}

variable "redirect_port" {
  description = "The port in redirects to HTTPS, if clients use another than https_port"
  default     = 0
}

variable "tcp_ports" {
  description = "The machines' ports that TCP routes can take, such as 5432,7000-7009"
  default     = ""
}

variable "acme_email" {
  description = "Your e-mail address, to get certificates through ACME and accept the authority's terms"
  default     = ""
}

variable "acme_directory" {
  description = "The URL of an ACME server other than Let's Encrypt"
  default     = ""
}

variable "acme_ca" {
  description = "The certificate, in PEM, that this server is checked with"
  default     = ""
}

variable "cpus" {
  description = "CPUs of each front door"
  default     = 0.2
}

variable "mem" {
  description = "Memory of each front door, in MB"
  default     = 512
}

variable "max_surge" {
  description = "1 starts a machine's new front door beside the old one; 0 stops the old one first"
  default     = 1
}

job "ingress" {
  type = "system"

  constraint "hostname" { like = var.machines }

  update { max_surge = var.max_surge }

  task {
    image = var.image == "none" ? "" : var.image
    env   = { HAPROXY = var.haproxy }
    cpus  = var.cpus
    mem   = var.mem

    # HAProxy's metrics, for `mezzo install monitoring`.
    expose {
      port  = 8405
      teams = ["mezzo-monitoring"]
    }

    front_door {
      http_port     = var.http_port
      https_port    = var.https_port
      redirect_port = var.redirect_port
      tcp_ports     = var.tcp_ports

      acme {
        email     = var.acme_email
        directory = var.acme_directory
        ca        = var.acme_ca
      }
    }
  }
}
