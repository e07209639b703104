description = "Redis as a cache, with the password in the secret redis-password (Linux)"

variable "image" {
  description = "The image to run"
  default     = "redis:7"
}

variable "mem" {
  description = "Memory of the container, in MB"
  default     = 256
}

variable "data" {
  description = "Memory for data, in MB"
  default     = 128
}

variable "private" {
  description = "Whether only your team reaches it. With false, a port of its machine is open to everybody"
  type        = bool
  default     = true
}

job "redis" {
  task {
    image   = var.image
    mem     = var.mem
    env     = { DATA = var.data }
    command = <<-END
      exec docker-entrypoint.sh redis-server - <<CONFIG
      port $PORT
      requirepass "$REDISCLI_AUTH"
      maxmemory $${DATA}mb
      maxmemory-policy allkeys-lru
      save ""
      CONFIG
    END

    port "redis" {
      listen  = 6379
      private = var.private
    }

    secret "redis-password" { env = "REDISCLI_AUTH" }
    health { command = "redis-cli -p $PORT ping | grep -q PONG" }
  }
}
