# A cluster on one machine, to try things out. Start it with `mezzo local configs/local.hcl`. Only this machine can reach it.
# abspath makes a path absolute, starting from the folder of this file.
# Unlike in master.hcl, no plugin has a `user`: other users often can't read a checkout, and only root can switch users.

master {
  data_dir   = abspath("../data/master")
  plugin_dir = abspath("../bin")
}

agent {
  work_dir   = abspath("../data/agent")
  plugin_dir = abspath("../bin")
  attributes = { rack = "r1" }

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"
}

# Divides the agents' resources among the frameworks.
plugin "allocator" "drf" {
  config {
    # Keeps the figures for `mezzo usage`.
    record_usage = true
  }
}

# Decides who may do and see what. Changed policies take effect at once.
plugin "authorizer" "opa" {
  config {
    policies = abspath("policies")
  }
}

# Limits the CPUs, memory and processes of each task.
plugin "isolator" "cgroups" {}

# Keeps the volumes that tasks name, as in `mezzo run --volume data:data`.
plugin "volume" "local" {}
