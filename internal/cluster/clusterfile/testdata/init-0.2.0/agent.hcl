# This machine's agent. You can edit this file; then restart the agent.
# To do that, run "systemctl restart mezzo-agent".
agent {
  listen   = "10.7.0.1:5051"
  work_dir = "/var/lib/mezzo/agent"

  # The agent learns of other masters by itself. It keeps its certificate in work_dir, and renews it.
  masters  = ["10.7.0.1:5050"]
  enrolled = true

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"

  # Asks the masters who a client is.
  authentication "master" {}
}

# Decides who may do and see what, by the policies of "mezzo policy push" and the teams of "mezzo team apply".
plugin "authorizer" "opa" {
  user = "dynamic"

  config {
    shared = true
  }
}

# Limits the CPUs, memory and processes of each task.
plugin "isolator" "cgroups" {}

# Keeps the volumes that tasks name, as in "mezzo run --volume data:data".
plugin "volume" "local" {}

# Connects containers to the network "cluster". Other machines send their encrypted traffic to this UDP port.
plugin "isolator" "cluster" {
  config {
    endpoint = "10.7.0.1:5054"
  }
}
