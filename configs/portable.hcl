# Like local.hcl, but for macOS and for users other than root: tasks are plain processes, without isolation or limits.
# Start it with `mezzo local configs/portable.hcl`.

master {
  data_dir   = abspath("../data/master")
  plugin_dir = abspath("../bin")
}

agent {
  work_dir   = abspath("../data/agent")
  plugin_dir = abspath("../bin")
  launcher   = "posix"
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
