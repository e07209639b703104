python3 shared/receive.py 2>/dev/null &
hook=http://10.7.0.254:8000
# shellcheck disable=SC2034 # the other scripts use it
small=(--set image=prometheus --set alertmanager_image=alertmanager --set interval=3s --set size=512MiB --set mem=300)

monitoring() { as admin job "$1" --team mezzo-monitoring monitoring "${@:2}"; }
api() { curl -sS -m 30 --cacert ca.pem -u "$1:$(cat $1)" -w ' status %{http_code}\n' "https://10.7.0.1:$2"; }
day() { api shop-dev 5050/ui/jobs/v1/day/$1 | sed 's/ status 200$//' | jq -e ".series | $2"; }
# reach INDEX PORT leads a local port to a copy's Prometheus or Alertmanager. After an instance is replaced, raise round to get new ports.
round=1
reach() {
	local id
	id=$(monitoring status -o json | jq -er ".instances[] | select(.index == $1 and .ready) | .id")
	as admin forward --until-input-ends --team mezzo-monitoring $id $round$1${2#9}:$2 < <(sleep 1000) >/dev/null 2>&1 &
}
# ask INDEX QUERY succeeds if that copy's Prometheus finds something.
ask() { curl -fsS -m 30 http://127.0.0.1:$round${1}090/api/v1/query --data-urlencode "query=$2" | jq -e '.data.result | length > 0'; }
# both_gossip waits until there are two copies, each Prometheus knows both Alertmanagers, and those know each other.
both_gossip() {
	eventually 'monitoring status | grep "is deployed, 2 of 2 ready"'
	for index in 0 1; do
		reach $index 9090
		reach $index 9093
		eventually "curl -fsS http://127.0.0.1:$round${index}090/api/v1/alertmanagers | jq -e '.data.activeAlertmanagers | length == 3'"
		eventually "curl -fsS http://127.0.0.1:$round${index}093/api/v2/status | jq -e '.cluster | .status == \"ready\" and (.peers | length == 2)'"
	done
}
# alerts NAME prints a line for each time that a webhook has been told of a firing alert.
alerts() {
	jq -r '.alerts[] | select(.status == "firing") | .labels | [.alertname, .team, .job_name, .machine | values] | join(" ")' hook-$1
}
# await_alert NAME LINE allows for an alert that takes minutes to fire.
await_alert() { eventually "alerts $1 | grep -x '$2'" >/dev/null || eventually "alerts $1 | grep -x '$2'"; }
explain() {
	tail hook-*
	monitoring status
	for task in main alertmanager; do as admin logs --team mezzo-monitoring monitoring --task $task --stderr | tail; done
}
