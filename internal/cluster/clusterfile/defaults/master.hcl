# Divides the agents' resources among the frameworks.
plugin "allocator" "drf" {
  $USER
  config {
    # Keeps the figures for 'mezzo usage'.
    record_usage = true

    # Frameworks that use no GPUs get the machines with GPUs, too.
    filter_gpu_resources = false
  }
}

# Decides who may do and see what, by the cluster's policies and teams.
plugin "authorizer" "opa" {
  $USER
  config {
    shared = true
  }
}

#when network
# Gives the agents addresses for their containers. All masters need the same range.
plugin "hook" "cluster" {
  $USER
  config {
    range = $RANGE
  }
}
