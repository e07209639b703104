power_on 1
found
add 2
agent=$(agent_id 2)
on 1 cat $dir/cluster.key >cluster.key

# try_step ACTION/STEP CURL_ARGUMENTS... sends a step through the master. Its input restarts the agent.
try_step() { curl -sS -m 60 --fail-with-body --cacert ca.pem -X PUT -d '["agent"]' "${@:2}" "https://10.7.0.1:5050/agents/$agent/machine/$1"; }
scheduler_secret() { printf 'mezzo scheduler login v1\0%s' $1 | openssl dgst -sha256 -hmac "$(head -n 1 cluster.key)" -r | cut -d ' ' -f 1; }

step a member, a task, a scheduler and an agent
teams shop
for command in upgrade reboot rotate adopt; do refused "is for administrators" as shop-dev cluster $command --yes; done
as shop-dev job run - <<'END' >/dev/null
job "pool/worker" {
  type = "batch"
  parameter "NAME" {}
  task { command = "true" }
}
job "pool/head" {
  update { healthy_for = "0s" }
  task {
    dispatches = ["pool/worker"]
    command    = "exec sleep 3600"
    mem        = 32
  }
}
END
task_token=$(as shop-dev exec pool/head -- sh -c 'cat $MEZZO_TOKEN_FILE')
[ -n "$task_token" ]
on 2 cat $dir/agent/joined.pem >agent.pem
before=$(pids 2)
for action in upgrade reboot rotate; do
	refused "error: 403" try_step $action/restart -u "shop-dev:$(cat shop-dev)"
	grep "${action}_cluster" refusal
	refused 'error: 401' try_step $action/restart -H "Authorization: Bearer $task_token"
	refused "A job scheduler can't run steps" try_step $action/restart -u "mezzo-jobs:$(scheduler_secret mezzo-jobs)"
	refused "A job scheduler can't run steps" try_step $action/restart -u "shop:$(scheduler_secret shop)"
	refused 'error: 40[13]|alert' try_step $action/restart --cert agent.pem
	refused 'error: 401' try_step $action/restart
done

step not even an administrator gets around the master
refused 'must come through a master' curl -sSk -m 60 --fail-with-body -X PUT -d '["agent"]' -u "admin:$(cat admin)" \
	https://10.7.0.2:5051/machine/reboot/restart
same "$(pids 2)" "$before"

step an administrator
refused 'error: 404' try_step sing/restart -u "admin:$(cat admin)"
refused 'has no step "sing"' try_step rotate/sing -u "admin:$(cat admin)" -d hush-hush
head -c 100M /dev/zero | tr '\0' ' ' >large
echo '["agent"]' >>large
curl -sS -m 300 --fail-with-body --cacert ca.pem -T - -u "admin:$(cat admin)" <large \
	"https://10.7.0.1:5050/agents/$agent/machine/upgrade/restart" ||
	echo 'the restart has cut off its response'
eventually "on 2 grep -vx $before $dir/agent.pid"

step the audit trail
admin audit -o json >trail
grep -q UPGRADE_CLUSTER trail
grep -q 'step sing' trail
grep -q REBOOT_CLUSTER trail
lacks hush-hush cat trail
for n in 1 2; do lacks hush-hush on $n sh -c "cat $dir/logs/*"; done

step a machine that was set up by hand has no steps
power_on 3
on 3 mezzo local >local 2>&1 &
eventually 'grep "cluster is ready" local'
agent=$(on 3 curl -fsS http://127.0.0.1:5051/state | jq -er .id)
for url in 5051 "5050/agents/$agent"; do
	refused 'error: 404' on 3 curl -fsS -X PUT -d '["agent"]' "http://127.0.0.1:$url/machine/reboot/restart"
done
echo all steps have passed
