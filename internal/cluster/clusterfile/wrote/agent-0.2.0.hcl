agent { max_output_size = "50MiB" }

plugin "authorizer" "opa" {
  $USER
  config { shared = true }
}

#when containers
plugin "isolator" "cgroups" {}
plugin "volume" "local" {}

#when connected
plugin "isolator" "cluster" {}
