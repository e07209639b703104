description = "nginx with one page (Linux)"

variable "image" {
  description = "The image to run"
  default     = "nginx:stable"
}

variable "count" {
  description = "How many instances to run"
  default     = 2
}

variable "text" {
  description = "What the page says"
  default     = "Hello from nginx"
}

variable "private" {
  description = "Whether only your team reaches it. With false, a port of its machine is open to everybody"
  type        = bool
  default     = true
}

job "nginx" {
  count = var.count

  task {
    image = var.image

    # The image's entrypoint fills in the variables of templates.
    files = {
      "/etc/nginx/templates/default.conf.template" = "server { listen $${PORT}; root /usr/share/nginx/html; }\n"
      "/usr/share/nginx/html/index.html"           = var.text
    }

    port "http" {
      listen  = 80
      private = var.private
    }

    health { path = "/" }
  }
}
