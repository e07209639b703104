# shellcheck shell=bash disable=SC2154
power_on 1
found
add 2
write first
apply
keep_busy
busy=$(tasks)
before=$(files 1 2)
is_back() { eventually "same \"\$(runs $1 agent)\" $old && ! on $1 ls /mnt/bin/.upgrade/*.json"; }

# interrupt N NAME FLAGS starts an upgrade, and kills the command once the agent of a machine runs the new version.
interrupt() {
	upgrade "${@:2}" --healthy-for 15s &
	eventually "same \"\$(runs $1 agent)\" $new"
	on 9 sh -c 'kill -KILL $(pgrep -x mezzod)'
	wait $! || true
}

step a build whose containers fail
release failing
printf '#!/bin/sh\nexit 1\n' | put failing mezzo-init
pack failing
refused "The machine has gone back to $old" upgrade failing
cat refusal
lacks 'Upgrading.*m2' cat refusal
is_back 1
diff <(echo "$before") <(files 1 2)
tasks_get first 1

step the plan names the point of no return
release newer-format
printf '#!/bin/sh\n/mnt/tmp/shared/next/mezzo-jobs "$@" | jq ".format += 1"\n' | put newer-format mezzo-jobs
pack newer-format
upgrade newer-format --dry-run | grep -A 1 '^The job schedulers' | grep 'no way back.*new format'

step the command dies, and the machine goes back by itself
release good
pack good
interrupt 1 good --timeout 30s
is_back 1
same "$(runs 1 master)" $old

step the command dies again, later, and a scheduler that crashes stays old
interrupt 2 good
restart jobs 1
same "$(runs 1 master) $(runs 1 jobs)" "$new $old"
same "$(tasks)" "$busy"

step the power fails in that trial, and has left an agent that cannot start
power_off 2
cp disk2/machine/agent.lock.json.mezzo-old disk2/machine/agent.lock.json
refused 'the agent m2 is down' upgrade good
same "$(runs 1 jobs)" $new
power_on 2
launch 2 join
is_back 2

step the command continues
eventually 'admin status'
upgrade good
same "$(runs 2 agent)" $new
for n in 1 2; do lacks 'upgrade|mezzo-(old|new)' on $n ls -A /mnt/bin $dir; done
tasks_get first 1 2
echo all steps have passed
