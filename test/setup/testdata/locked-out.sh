# The cluster key changes while machine 2 is down, so its certificate is no good.
cat >db.hcl <<'END'
job "db" {
  constraint "hostname" { is = "m2" }
  update { healthy_for = "0s" }
  task {
    command = "echo started >>data/starts; exec sleep 1000"
    volume "data" { name = "default_db" }
  }
}
END
as admin job run db.hcl
# started COUNT waits until the volume has seen that many starts.
started() { eventually "as admin exec db -- cat data/starts >starts && [ \$(wc -l <starts) = $1 ]"; }
use_keys() {
	printf '%s\n' "$@" | on 1 tee $dir/cluster.key >/dev/null
	for daemon in master jobs agent; do restart $daemon 1; done
	eventually 'as admin job status'
}
started 1
crash 2
old=$(on 1 cat $dir/cluster.key)
new=$(od -An -N32 -tx1 /dev/urandom | tr -d ' \n')
use_keys "$new" "$old"
use_keys "$new"

launch 2 join
eventually "on 2 grep 'certificate renewal failed' $dir/logs/agent.log"
on 2 mezzo cluster leave --dir $dir --yes
wait ${command[2]} || true
serve 2 join "$(as admin cluster token)"
started 2
eventually 'as admin status'
echo the locked-out machine is back

# The way for an agent that was set up by hand. Unlike a real restart, power_off leaves the cgroups, so the agent ends its task first.
as admin job stop db
signal 2 INT
as admin agent gone m2
on 2 rm -r $dir/agent/agent.db $dir/agent/run
power_off 2
power_on 2
serve 2 join
as admin job run db.hcl
started 3
echo the gone machine is back
