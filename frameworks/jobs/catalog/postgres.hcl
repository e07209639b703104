description = "PostgreSQL on a local volume, with the password in the secret postgres-password (Linux)"

variable "image" {
  description = "The image to run"
  default     = "postgres:17"
}

variable "mem" {
  description = "Memory of the container, in MB"
  default     = 512
}

variable "volume" {
  description = "The name of the volume. With a login, it begins as your team's volumes do"
  default     = "postgres"
}

variable "size" {
  description = "The size of the volume"
  default     = "10GiB"
}

variable "private" {
  description = "Whether only your team reaches it. With false, a port of its machine is open to everybody"
  type        = bool
  default     = true
}

job "postgres" {
  task {
    image        = var.image
    mem          = var.mem
    env          = { PGDATA = "/var/lib/postgresql/data/pgdata" }
    command      = "PGPORT=$PORT exec docker-entrypoint.sh postgres"
    kill_timeout = "2m"

    port "postgres" {
      listen  = 5432
      private = var.private
    }

    secret "postgres-password" { env = "POSTGRES_PASSWORD" }

    volume "/var/lib/postgresql/data" {
      name = var.volume
      size = var.size
    }

    # A health check would end a long recovery.
    ready { command = "pg_isready -h 127.0.0.1 -p $PORT" }
  }
}
