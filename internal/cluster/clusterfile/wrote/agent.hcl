agent {
  $ALL_RESOURCES
  max_output_size   = "50MiB"
  fetcher_isolation = true

#when containers
  private_files         = true
  seccomp_without_image = true

#when always
}

plugin "authorizer" "opa" {
  $USER
  config { shared = true }
}

#when containers
plugin "isolator" "cgroups" {
  config { limit_swap = true }
}
plugin "isolator" "disk" {
  config {
    method                = "auto"
    exempt_partial_groups = true
    keep_free             = "4GiB"
  }
}
plugin "volume" "local" {
  config { team_share = 0.8 }
}

#when connected
plugin "isolator" "cluster" {
  config {
    blocked_ranges = ["169.254.0.0/16", "100.100.100.200/32", "168.63.129.16/32"]
    reserved_ports = $DAEMON_PORTS
  }
}
