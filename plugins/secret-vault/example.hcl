# An agent that reads secrets from a Vault on this machine. `mezzo plugin verify --config` takes this file.
agent {
  masters  = ["127.0.0.1:5050"]
  work_dir = "/var/lib/mezzo/agent"
}

plugin "secret" "vault" {
  config {
    address = "http://127.0.0.1:8200"
  }
}
