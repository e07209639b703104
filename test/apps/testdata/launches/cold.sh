# Mezzo and Docker take $rounds turns at starting a new image. Each machine has a registry that serves the folder $images on loopback.
power_on 9
start_docker
registry=127.0.0.1:5000
printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: "%s"}}\nhttp: {addr: "%s"}\n' "$images" $registry >registry.yml
for n in 1 9; do
	on $n env OTEL_TRACES_EXPORTER=none "$cache/docker-registry/usr/bin/docker-registry" serve registry.yml &>"log-registry$n" &
	eventually "on $n curl -fs $registry/v2/"
done

# take_turns IMAGE
take_turns() {
	timed mezzo mezzo_batch "$1" 1 "$registry/$1"
	timed docker tools docker run "$registry/$1" /bin/busybox true
}

take_turns box >/dev/null
for round in $(seq "$rounds"); do take_turns "large-$round"; done
stop_docker
