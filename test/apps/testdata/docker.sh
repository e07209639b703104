# Runs Docker on the machine m9, from the folder $cache in which scripts/deps has unpacked it.
tools() {
	on 9 env PATH="$cache/docker.io/usr/bin:$cache/docker.io/usr/sbin:$cache/compose/bin:$PATH" DOCKER_HOST=unix:///run/docker.sock "$@"
}
start_docker() {
	printf '%s\n' 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]' >containerd.toml
	echo '{"containerd": "/run/containerd/containerd.sock", "deprecated-key-path": "/run/key.json"}' >daemon.json
	tools containerd --config containerd.toml >log-containerd 2>&1 &
	tools dockerd --config-file /mnt/tmp/daemon.json >log-docker 2>&1 &
	dockerd=$!
	eventually 'tools docker version'
}
stop_docker() {
	on 9 sh -c 'kill $(cat /run/docker.pid)'
	wait $dockerd
}
