# A master that announces itself in a ZooKeeper on this machine. `mezzo plugin verify --config` takes this file.
master {
  data_dir = "/var/lib/mezzo/master"
}

plugin "allocator" "drf" {}

plugin "hook" "zookeeper" {
  config {
    url = "zk://127.0.0.1:2181/mesos"
  }
}
