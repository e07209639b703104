# The plugin is in the agents' own files, as on a cluster that was set up by hand.
power_on 1
found
for n in 2 3; do add $n; done
for n in 1 2 3; do
	mine 1.0.0 | on $n tee -a $dir/agent.hcl >/dev/null
	on $n mezzo plugin lock $dir/agent.hcl >/dev/null
done
restart agent 1 2 3
admin wait --agents 3

step a machine without volumes is no obstacle
on 1 mount --bind /bin/false "$(readlink -f "$(which mkfs.ext4)")"
admin plugin rollout isolator mine 1.1.0 --healthy-for 1s 2>&1 | tee rolled-out
lacks 'trial container' cat rolled-out
tasks_get 1.1.0 1 2 3

step a version that fails every launch
refused 'm1: the trial container has failed: .*no license is left' admin plugin rollout isolator mine 1.2.0 --healthy-for 1s
same "$(grep '^1\.2\.0 ' starts | sort -u)" '1.2.0 m1'
tasks_get 1.1.0 1 2 3

step nothing is left
for list in 'job status' 'volumes local' ps; do eventually "admin $list >left && ! grep mezzo-trial left"; done
for n in 1 2 3; do lacks . on $n ls $dir/agent/images/images; done

step the same plugin moves to the file of the cluster
write first "$(mine 1.1.0)"
apply
admin status | tee status
grep '^Note: .*own file overrides .*plugin.isolator.mine' status
for n in 1 2 3; do on $n sed -i '/^plugin "isolator" "mine"/,/^}/d' $dir/agent.hcl; done
restart agent 1 2 3
admin wait --agents 3
admin plugin rollout isolator mine 1.0.0 --healthy-for 1s
tasks_get 'first 1.0.0' 1 2 3
for _ in 1 2; do admin plugin rollback isolator mine; done
tasks_get 'first 1.1.0' 1 2 3

step a file that takes volumes away fails, although other containers still run
write first "$(mine 1.1.0)
plugin \"volume\" \"local\" { enabled = false }"
refused 'the trial container has failed: the agent no longer supports local volumes' apply
admin cluster export >exported
lacks enabled cat exported

step members get no reports
admin user add alice >alice
reports() { curl -fsS -m 20 --cacert ca.pem -u "$1:$(cat $1)" https://10.7.0.1:5050/{masters,agent-revisions} | jq -s 'add | map(.revisions.settings | values) | length'; }
same "$(reports admin)" 4
eventually 'same "$(reports alice)" 0'
echo all steps have passed
