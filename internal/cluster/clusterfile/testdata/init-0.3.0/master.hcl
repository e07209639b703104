# This machine's master. You can edit this file; then restart the master.
# To do that, run "systemctl restart mezzo-master".
master {
  listen       = "10.7.0.1:5050"
  agent_listen = "10.7.0.1:5052"
  raft_listen  = "10.7.0.1:5053"
  data_dir     = "/var/lib/mezzo/master"

  # Whoever has this key controls the cluster. Only the masters' machines have it.
  raft_key_file = "/etc/mezzo/cluster.key"
  join_key_file = "/etc/mezzo/cluster.key"

  tls {
    cert_file = "/var/lib/mezzo/tls/cert.pem"
    key_file  = "/var/lib/mezzo/tls/key.pem"
    ca_file   = "/var/lib/mezzo/tls/ca.pem"
    renew     = true
  }

  # Accepts the logins of "mezzo user", and the job schedulers.
  authentication "shared" {
    scheduler_key_file = "/etc/mezzo/cluster.key"
  }
}

# Divides the agents' resources among the frameworks.
plugin "allocator" "drf" {
  user = "dynamic"

  config {
    # Keeps the figures for 'mezzo usage'.
    record_usage = true
  }
}

# Decides who may do and see what, by the policies of "mezzo policy push" and the teams of "mezzo team apply".
plugin "authorizer" "opa" {
  user = "dynamic"

  config {
    shared = true
  }
}

# Gives the agents addresses for their containers. All masters need the same range.
plugin "hook" "cluster" {
  user = "dynamic"

  config {
    range = "10.64.0.0/12"
  }
}
