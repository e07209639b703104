# shellcheck shell=bash disable=SC2154
two_machines
busy=$(tasks)
release good
pack good

step the command dies in the second trial, and a scheduler that crashes stays old
interrupt 2 good --timeout 40s --backup before.backup
backup=$(cksum before.backup)
restart jobs 1
same "$(runs 1 master) $(runs 1 jobs)" "$new $old"
same "$(tasks)" "$busy"

step the power fails in that trial, and has left a lock file that does not match
power_off 2
cp disk2/machine/agent.lock.json.mezzo-old disk2/machine/agent.lock.json
eventually "refused '^Agents:.*(disconnected|unreachable)' admin status" # the master takes a while to notice
refused 'the agent m2 is down' upgrade good
same "$(runs 1 jobs)" $new
power_on 2
launch 2 join
is_back 2

step the command continues
eventually 'admin status'
upgrade good --backup before.backup
same "$(cksum before.backup)" "$backup"
test -s before.backup.2
same "$(runs 2 agent)" $new
for n in 1 2; do lacks 'upgrade|mezzo-(old|new)' on $n ls -A /mnt/bin $dir; done
tasks_get first 1 2
echo all steps have passed
