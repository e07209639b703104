description = "A web page (Linux with python3)"

variable "count" {
  description = "How many instances to run"
  default     = 2
}

variable "text" {
  description = "What the page says"
  default     = "Hello from Mezzo"
}

variable "private" {
  description = "Whether only your team reaches it. With false, a port of its machine is open to everybody"
  type        = bool
  default     = true
}

job "hello" {
  count = var.count

  task {
    command = "echo \"$TEXT\" >index.html && exec python3 -m http.server -d . $PORT"
    env     = { TEXT = var.text }
    mem     = 64

    port "http" {
      listen  = 8000
      private = var.private
    }

    health { path = "/" }
  }
}
