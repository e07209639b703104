# shellcheck shell=bash disable=SC2154
# Follows "Upgrade from 0.3.0" in docs/upgrade.md. These machines have no systemd, so install_package stands in for the package's script.
step the release sets up three masters and one more machine
for n in 1 2 3 4; do
	power_on $n
	on $n mount --bind "$RELEASE" /mnt/bin
done
found
for n in 2 3; do serve $n join "$(on 1 mezzo cluster token --master)" >/dev/null; done
serve 4 join "$(on 1 mezzo cluster token)" >/dev/null
masters=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050
printf 'job "busy" {\ntype = "system"\ntask { command = "exec sleep 10000" }\n}\n' | on 1 mezzo job run - >/dev/null
printf hidden | on 1 mezzo job secret set token >/dev/null
on 1 mezzo cluster backup /mnt/tmp/before.backup
processes() { local n; for n in 1 2 3 4; do on $n pgrep -fx 'sleep 10000'; done; }
before=$(processes)

leading_scheduler() {
	local n
	for n in 1 2 3; do if curl -fsk -m 20 https://10.7.0.$n:5055/health | jq -e .leader >/dev/null; then echo $n; fi; done | grep .
}
schedulers() { local n; for n in 1 2 3; do on $n cat $dir/jobs.pid; done; }

step the two leaders are on different machines
eventually '[ "$(leading_scheduler)" -gt 1 ] || { restart jobs 1; false; }'
on 1 mezzo master list | grep '^m1 .* leader '
leader=$(leading_scheduler)
old_schedulers=$(schedulers)

# install_package N DAEMON... replaces a machine's programs and lock files, and restarts some daemons.
install_package() {
	local daemon
	on $1 umount --lazy /mnt/bin
	for daemon in "${@:2}"; do
		on $1 mezzo plugin lock $dir/$daemon.hcl >/dev/null
		restart $daemon $1
	done
}

step the masters get the package
for n in 3 2 1; do install_package $n master agent; done

step the schedulers wait while an agent is old
refused 'm4' admin cluster upgrade "${pace[@]}"
cat refusal
same "$(schedulers)" "$old_schedulers"

step the last machine gets the package
install_package 4 agent
eventually 'admin status | grep "the daemons run different versions"'
same "$(schedulers)" "$old_schedulers"

step one command restarts the schedulers
admin cluster upgrade "${pace[@]}" 2>&1 | tee upgraded
for n in 1 2 3; do
	on $n sh -c "cmp /proc/\$(cat $dir/jobs.pid)/exe /mnt/bin/mezzo-jobs && stat -c '%.9Y $n' $dir/jobs.pid"
done | sort -n | tee restarts
same "$(tail -n 1 restarts | cut -d ' ' -f 2)" "$leader"
lacks 'different versions' admin status

step the jobs, their tasks and their secrets are still there
admin job status busy
admin job secret list | grep token
printf 'job "once" {\ntype = "batch"\ntask { command = "true" }\n}\n' | admin job run - | grep 'run 1 succeeded'
same "$(processes)" "$before"
echo all steps have passed
