power_on 1
found
for n in 2 3; do add $n; done

step the first file in the guide
awk '/^```hcl/ { inside = 1; next } inside && /^```/ { exit } inside' shared/cluster-file.md >cluster.hcl
apply -m 'larger logs' 2>&1
same "$(admin run --constraint pool=cad -- hostname)" m2
on 2 mezzo config show --changed $dir/agent.hcl | grep -E 'max_output_size|attributes|listen|limit_swap'
admin cluster history

# begin FLAGS starts a rollout, and returns while m2, its first machine, is on trial.
begin() {
	apply "$@" >begun 2>&1 &
	command[9]=$!
	eventually '[ "$(state 2 agent .trying)" != null ]'
}

# first_task N queues a job for a machine that is away, and first_task_got N TEXT checks what its task saw.
first_task() {
	admin job run --detach - <<-END >/dev/null
	job "first$1" {
	  type = "batch"
	  constraint "hostname" { is = "m$1" }
	  task { command = "echo \$MARK \$MINE" }
	}
	END
}
first_task_got() {
	eventually "admin job status first$1 | grep -i succeeded"
	same "$(admin logs first$1)" "$2"
}

step a machine is off, and has the change before its first task
power_off 3
write second "$(mine 1.0.0)"
apply | tee applied
grep 'follow when they return.*m3' applied
first_task 3
power_on 3
serve 3 join >/dev/null
first_task_got 3 'second 1.0.0'

step so does a machine that joins
first_task 4
add 4
first_task_got 4 'second 1.0.0'
on 4 mezzo cluster leave --dir $dir --yes >/dev/null
power_off 4

step a machine loses power in its trial
write third "$(mine 1.0.0)"
begin --healthy-for 30s --timeout 30s
power_off 2
power_on 2
serve 2 join >/dev/null
if wait ${command[9]}; then cat begun; false; fi
cat begun
tasks_get 'second 1.0.0' 1 2 3

step the command dies, so its machine goes back alone
begin --healthy-for 10s --timeout 20s
power_off 9
power_on 9
eventually '[ "$(state 2 agent .trying)" = null ]'
tasks_get 'second 1.0.0' 1 2 3
refused 'rollout of revision 4 .* is unfinished' admin status

step the same command finishes the rollout, also after it died once more
begin --healthy-for 1m
power_off 9
power_on 9
apply
tasks_get 'third 1.0.0' 1 2 3
eventually 'admin status'

step a machine starts from its copy while no master answers
signal 1 TERM
power_off 2
power_on 2
: >starts
launch 2 join
eventually 'grep -x "1.0.0 m2" starts'
serve 1 init >/dev/null
tasks_get 'third 1.0.0' 2
echo all steps have passed
