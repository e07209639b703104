# stop_daemons N stops a machine's master and job scheduler.
stop_daemons() {
	on "$1" sh -c "kill \$(cat $dir/master.pid $dir/jobs.pid)"
	eventually "on $1 test ! -e $dir/master.pid -a ! -e $dir/jobs.pid"
}
recover() { on "$1" mezzo cluster recover --dir $dir "${@:2}"; }

# interrupt CONDITION kills the command on m3 as soon as a condition holds there.
interrupt() {
	on 3 bash -c "mezzo cluster recover --dir $dir --yes & until $1; do kill -0 \$! || exit; sleep 0.02; done; kill -KILL \$!; wait; true"
}

step four masters need three for a majority
power_on 1
found
for n in 2 3 4; do add $n --master; done
printf 'job "clock" {\nconstraint "hostname" { is = "m4" }\ntask { command = "exec sleep 1000" }\n}\n' | admin job run -
task=$(on 4 pgrep -x sleep --newest)
refused 'have a majority' recover 3 --yes

step a frozen job scheduler is a problem
on 4 sh -c "kill -STOP \$(cat $dir/jobs.pid)"
eventually "refused 'Problem: +the job scheduler 10.7.0.4:5056 is unavailable' admin status"
on 4 sh -c "kill -CONT \$(cat $dir/jobs.pid)"

step a stopped master has not lost the majority
stop_daemons 4
refused "majority isn't lost" recover 4 --yes
eventually 'admin status'

step two are lost, and m4 misses the last change
stop_daemons 4
admin user add late >late
eventually 'echo word | admin job secret set late'
power_off 1
power_off 2
masters=10.7.0.3:5050
eventually "refused 503 curl -fsSLk -m 5 https://10.7.0.3:5050/agent-listener"
refused 'pass --yes' recover 3
refused 'newer registry' recover 4 --yes

step the command is killed twice, and continues
interrupt "[ ! -e $dir/master.pid ]"
interrupt "[ -e $dir/master/recovering.json ]"
recover 3 --yes | tee recovered
grep 'm4 still runs' recovered
for n in 1 2; do grep "^m$n leaves the cluster" recovered; done
refused 'have a majority' recover 3 --yes
eventually 'on 3 mezzo status'
admin user list | grep -w late

step the second survivor follows, and a lost machine joins again
serve 4 follow 10.7.0.3
power_on 1
reset 1
serve 1 join "$(on 3 mezzo cluster token --master)" >/dev/null
eventually 'admin status'
admin master list | grep '3 of 3 healthy'
same "$(admin job scheduler members | grep -cE '(leader|follower) *$')" 3
admin job status clock | grep '1 of 1 ready'
on 4 kill -0 "$task"
echo all steps have passed
