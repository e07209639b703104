# Mezzo and Nomad take $rounds turns at a batch job of $launches tasks. Nomad has one server and one client.
PATH=$cache/nomad/bin:$PATH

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
data_dir = "$PWD/shared/server"
server {
  enabled          = true
  bootstrap_expect = 1
}
END

cat >client.hcl <<END
data_dir = "$PWD/shared/client"
ports {
  http = 5656
}
client {
  enabled           = true
  servers           = ["127.0.0.1:4647"]
  network_interface = "lo"

  # Like Mezzo's agent, it has room for all tasks at once, and keeps their folders.
  cpu_total_compute        = $((launches * 100 + 1000))
  memory_total_mb          = $((launches * 32 + 1000))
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

nomad agent -config both.hcl -config server.hcl &>log-nomad-server &
# A client that registers before the server has a key waits 15 seconds or more to try again.
eventually 'nomad operator root keyring list | grep active'
nomad agent -config both.hcl -config client.hcl &>log-nomad-client &
eventually "nomad node status -json | jq -e '.[0] | .Status == \"ready\" and .Drivers.raw_exec.Healthy' | grep true"

# nomad_batch NAME COUNT is like mezzo_batch.
nomad_batch() {
	curl -fsS 127.0.0.1:4646/v1/jobs --json @- <<-END
	{"Job": {"ID": "$1", "Type": "batch", "TaskGroups": [{
	  "Name": "all",
	  "Count": $2,
	  "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
	  "ReschedulePolicy": {"Attempts": 0, "Unlimited": false},
	  "EphemeralDisk": {"SizeMB": 10},
	  "Tasks": [{
	    "Name": "true",
	    "Driver": "raw_exec",
	    "Config": {"command": "/bin/true"},
	    "Resources": {"CPU": 100, "MemoryMB": 32},
	    "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1}
	  }]
	}]}}
	END
	poll "127.0.0.1:4646/v1/job/$1/summary" ".Summary.all.Complete == $2" '.Summary.all | .Failed + .Lost > 0'
}

mezzo_batch warm-up 1 >/dev/null
nomad_batch warm-up 1 >/dev/null
for round in $(seq "$rounds"); do
	sleep 1
	timed mezzo mezzo_batch "round-$round" "$launches"
	settle 1
	timed nomad nomad_batch "round-$round" "$launches"
done
