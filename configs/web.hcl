# A web page on three instances. Run it with `mezzo job run configs/web.hcl`. The agents need python3.
# docs/tutorial-job-file.md walks through it.

variable "text" {
  default = "Hello from Mezzo"
}

job "web" {
  count = 3

  task {
    command = "echo \"$TEXT\" >index.html && exec python3 -m http.server -d . $PORT"
    env     = { TEXT = var.text }
    cpus    = 0.1
    mem     = 64

    # Each instance gets a free port, in $PORT.
    port "http" {}

    # An instance gets requests only while it passes this check. If it keeps failing, it's replaced.
    health {
      path     = "/"
      interval = "1s"
    }
  }

  # Start two new instances at a time. An old one gets two seconds to finish its requests.
  update {
    max_surge   = 2
    healthy_for = "1s"
    drain       = "2s"
  }
}
