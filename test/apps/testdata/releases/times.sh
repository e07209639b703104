# Deploys a project with a migration and $services services, and prints how many milliseconds each command takes.
timed() {
	local began
	began=$(date +%s%3N)
	as shop-dev job "${@:2}" >/dev/null
	echo "took $1 $(($(date +%s%3N) - began))"
}
runs() { [ "$(as shop-dev exec shop/s1 -- busybox sh -c 'echo $RELEASE')" = "$1" ]; }

cat >compose.yaml <<'END'
name: shop
x-app: &app {image: box, mem_limit: 16m, cpus: 0.01, stop_grace_period: 1s, environment: {RELEASE: "${RELEASE:?}"}}
x-service: &service
  <<: *app
  command: [busybox, sleep, "9999"]
  depends_on: {migrate: {condition: service_completed_successfully}}
services:
  migrate: {<<: *app, command: [busybox, "true"]}
END
for n in $(seq "$services"); do echo "  s$n: *service" >>compose.yaml; done

RELEASE=one timed first run compose.yaml
RELEASE=two timed update run compose.yaml
runs two
RELEASE=two timed unchanged run compose.yaml
timed rollback rollback shop/
runs one
