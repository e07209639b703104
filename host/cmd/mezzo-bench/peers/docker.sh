# Runs Docker's daemon and containerd, with their data and sockets in the current folder.
cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
[grpc]
address = "$PWD/containerd.sock"
END
cat >daemon.json <<END
{
  "hosts": ["$DOCKER_HOST"],
  "containerd": "$PWD/containerd.sock",
  "data-root": "$PWD/data",
  "deprecated-key-path": "$PWD/key.json"
}
END
containerd --config containerd.toml &
dockerd --config-file "$PWD/daemon.json" &
wait $!
