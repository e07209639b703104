variable "commit" {}

# The job that fails in this commit, if any.
variable "flaw" { default = "" }

job "app/migrate" {
  type = "batch"

  restart { retries = 1 }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /migrate.sh"
    env     = { commit = var.commit, flaw = var.flaw }
    files   = { "/migrate.sh" = file("migrate.sh") }
  }
}

job "app/api" {
  count = 2
  after = ["app/migrate"]

  update {
    healthy_for = "1s"
    drain       = "1s"
  }
  task {
    image        = "10.9.0.254:7443/box"
    command      = "exec sh /serve.sh"
    env          = { commit = var.commit, flaw = var.flaw }
    files        = { "/serve.sh" = file("serve.sh") }
    kill_timeout = "1s"

    port "http" { to = 8080 }
  }
}

job "app/worker" {
  after = ["app/migrate"]

  update {
    healthy_for = "1s"
    drain       = "1s"
  }
  task {
    image        = "10.9.0.254:7443/box"
    command      = "exec sh /serve.sh"
    env          = { commit = var.commit, flaw = var.flaw }
    files        = { "/serve.sh" = file("serve.sh") }
    kill_timeout = "1s"

    port "http" { to = 8080 }
  }
}
