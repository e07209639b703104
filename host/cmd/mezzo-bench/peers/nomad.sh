# Runs a Nomad server and a client, with their data in the current folder. $1 is how many tasks must fit.
cat >both.hcl <<END
bind_addr            = "127.0.0.1"
disable_update_check = true

advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
vault {
  enabled = false
}
END

cat >server.hcl <<END
data_dir = "$PWD/server"
server {
  enabled          = true
  bootstrap_expect = 1
}
END

cat >client.hcl <<END
data_dir = "$PWD/client"
ports {
  http = 5656
}
client {
  enabled           = true
  servers           = ["127.0.0.1:4647"]
  network_interface = "lo"

  # Like Mezzo's agent, it has room for all tasks at once, and keeps their folders.
  cpu_total_compute        = $(($1 * 100 + 1000))
  memory_total_mb          = $(($1 * 32 + 1000))
  gc_max_allocs            = 1000000
  gc_disk_usage_threshold  = 99
  gc_inode_usage_threshold = 99

  # Only the allowed fingerprinters run. Others would look for clouds' metadata servers, Consul and Vault.
  options = {
    "driver.allowlist"      = "raw_exec"
    "fingerprint.allowlist" = "arch,cgroup,cpu,host,memory,network,nomad,signal,storage"
    "fingerprint.denylist"  = "env_aws,env_azure,env_digitalocean,env_gce,consul,vault"
  }
}
plugin "raw_exec" {
  config {
    enabled = true
  }
}
END

nomad agent -config both.hcl -config server.hcl &
# A client that registers before the server has a key waits 15 seconds or more to try again.
until nomad operator root keyring list | grep -q active; do sleep 0.2; done
nomad agent -config both.hcl -config client.hcl &
wait $!
