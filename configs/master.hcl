# A master that only this machine can reach. docs/cluster.md opens it to other machines.
master {
  data_dir = "/var/lib/mezzo/master"
}

# Divides the agents' resources among the frameworks.
plugin "allocator" "drf" {
  user = "dynamic"

  config {
    # Keeps the figures for `mezzo usage`.
    record_usage = true
  }
}

# Decides who may do and see what. Changed policies take effect at once.
plugin "authorizer" "opa" {
  user = "dynamic"

  config {
    policies = "/etc/mezzo/policies"
  }
}
