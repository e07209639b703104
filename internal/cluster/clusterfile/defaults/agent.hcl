agent {
  # The ports that were free when the machine was set up.
  $OFFERED_PORTS

  # Attributes and resources can change while tasks run.
  reconfiguration_policy = "any"

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"

  # A task's downloads reach only the servers and files that the task itself can.
  fetcher_isolation = true

#when containers
  # Keeps apart the tasks that have no image and aren't root. Each has its own /tmp, and Docker's seccomp profile.
  # For the user nobody, which all teams share, the machine's files are read-only.
  private_files         = true
  seccomp_without_image = true

#when always
}

# Decides who may do and see what, by the cluster's policies and teams.
plugin "authorizer" "opa" {
  $USER
  config {
    shared = true
  }
}

#when containers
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

#when connected
# Connects containers to the network "cluster".
plugin "isolator" "cluster" {
  config {
    # Containers can't reach these addresses. Clouds have their metadata services there, which give out the machine's credentials.
    blocked_ranges = $METADATA_RANGES

    # No container gets the daemons' ports, even while a daemon is down.
    reserved_ports = $DAEMON_PORTS
  }
}

#when gpus
# Offers the machine's NVIDIA GPUs. The agent starts even if the driver doesn't work.
plugin "isolator" "gpu" {
  config {
    optional = true
  }
}
