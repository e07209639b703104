job "plain" {
  update { healthy_for = "0s" }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /serve.sh"
    files   = { "/serve.sh" = file("serve.sh"), "/probe.sh" = file("probe.sh") }
    cpus    = 0.01
    mem     = 32
  }
}

job "store/proxy" {
  update { healthy_for = "0s" }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /serve.sh"
    files   = { "/serve.sh" = file("serve.sh"), "/probe.sh" = file("probe.sh") }
    cpus    = 0.01
    mem     = 32

    private_network "front" {}
  }
}

job "store/app" {
  update { healthy_for = "0s" }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /serve.sh"
    files   = { "/serve.sh" = file("serve.sh"), "/probe.sh" = file("probe.sh") }
    cpus    = 0.01
    mem     = 32

    private_network "front" {}
    private_network "back" { internal = true }
  }
}

job "store/db" {
  update { healthy_for = "0s" }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /serve.sh"
    files   = { "/serve.sh" = file("serve.sh"), "/probe.sh" = file("probe.sh") }
    cpus    = 0.01
    mem     = 32

    private_network "back" { internal = true }
  }
}

job "pr-1/app" {
  preview = true

  update { healthy_for = "0s" }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /serve.sh"
    files   = { "/serve.sh" = file("serve.sh"), "/probe.sh" = file("probe.sh") }
    cpus    = 0.01
    mem     = 32

    private_network "default" {}
    private_network "back" { internal = true }
    private_network "store_front" { shared = true }
  }
}

job "pr-1/db" {
  preview = true

  update { healthy_for = "0s" }
  task {
    image   = "10.9.0.254:7443/box"
    command = "exec sh /serve.sh"
    files   = { "/serve.sh" = file("serve.sh"), "/probe.sh" = file("probe.sh") }
    cpus    = 0.01
    mem     = 32
  }
}
