# An agent of the master on this machine. docs/cluster.md connects it to one elsewhere.
agent {
  masters  = ["127.0.0.1:5050"]
  work_dir = "/var/lib/mezzo/agent"

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"
}

# Limits the CPUs, memory and processes of each task.
plugin "isolator" "cgroups" {}

# Keeps the volumes that tasks name, as in `mezzo run --volume data:data`.
plugin "volume" "local" {}

# Decides who may read the tasks' files.
plugin "authorizer" "opa" {
  user = "dynamic"

  config {
    policies = "/etc/mezzo/policies"
  }
}
