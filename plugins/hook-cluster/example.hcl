# A master that gives out the addresses of the network cluster. `mezzo plugin verify --config` takes this file.
master {
  data_dir = "/var/lib/mezzo/master"
}

plugin "allocator" "drf" {}

plugin "hook" "cluster" {
  config {
    range = "10.64.0.0/12"
  }
}
