# This machine's agent. You can edit this file; then restart the agent.
# To do that, run "systemctl restart mezzo-agent".
agent {
  listen   = "10.7.0.1:5051"
  work_dir = "/var/lib/mezzo/agent"

  resources = "cpus:4;ports:[1024-5049,5058-32767]"

  # The agent learns of other masters by itself. It keeps its certificate in work_dir, and renews it.
  masters  = ["10.7.0.1:5050"]
  enrolled = true

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"

  # A task's downloads reach only the servers and files that the task itself can.
  fetcher_isolation = true

  # Keeps apart the tasks that have no image and aren't root. Each has its own /tmp, and Docker's seccomp profile.
  # For the user nobody, which all teams share, the machine's files are read-only.
  private_files         = true
  seccomp_without_image = true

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
plugin "isolator" "cgroups" {
  config {
    # A task can't get around its memory limit by swapping.
    limit_swap = true
  }
}

# Ends a task that writes more than its disk.
plugin "isolator" "disk" {
  config {
    method = "auto"

    # A task without a disk has no limit, even if its executor or a sidecar has one.
    exempt_partial_groups = true

    # With less free than this, or than 8% of a small disk, the task that is furthest above its request is ended.
    keep_free = "4GiB"
  }
}

# Keeps the volumes that tasks name, as in "mezzo run --volume data:data".
plugin "volume" "local" {
  config {
    # A team's volumes can fill this much of the disk that other teams' volumes leave.
    team_share = 0.8
  }
}

# Connects containers to the network "cluster". Other machines send their encrypted traffic to this UDP port.
plugin "isolator" "cluster" {
  config {
    endpoint = "10.7.0.1:5054"

    # Containers can't reach these addresses. Clouds have their metadata services there, which give out the machine's credentials.
    blocked_ranges = ["169.254.0.0/16", "100.100.100.200/32", "168.63.129.16/32"]

    # No container gets the daemons' ports, even while a daemon is down.
    reserved_ports = [5050, 5051, 5052, 5053, 5054, 5055, 5056, 5057]
  }
}
