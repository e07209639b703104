step the release sets up two machines, and its operator edits one file
mkdir current
for n in 1 2; do
	power_on $n
	on $n mount --bind /mnt/bin current
	on $n mount --bind "$RELEASE" /mnt/bin
done
found
serve 2 join "$(on 1 mezzo cluster token)" >/dev/null
on 2 sed -i 's/\(max_output_size *= *\)"50MiB"/\1"7MiB"/' $dir/agent.hcl
restart agent 2
edited=$(flag 2 5051 max_output_size)
usual=$(flag 1 5051 max_output_size)
[ "$edited" != "$usual" ]
printf 'job "busy" {\ntype = "system"\ntask { command = "exec sleep 10000" }\n}\n' | on 1 mezzo job run - >/dev/null
before=$(tasks)

step the container is not tried on an agent of the release
on 1 current/mezzo doctor $dir/agent.hcl >old 2>&1 || true
cat old
grep 'no container was tried: the agent runs' old

step the upgrade
for n in 1 2; do
	signal $n TERM
	on $n umount --lazy /mnt/bin
	on $n sh -ec "for file in $dir/master.hcl $dir/agent.hcl; do [ ! -e \$file ] || mezzo plugin lock \$file; done" >/dev/null
	serve $n join >/dev/null
done
eventually 'admin status'
admin doctor --security >unadopted 2>&1 || true
cat unadopted
grep 'mezzo cluster adopt' unadopted
[ "$(flag 1 5051 reconfiguration_policy)" != any ]

step one command
admin cluster adopt "${pace[@]}" 2>&1 | tee plan
grep -F '+ agent.reconfiguration_policy = "any"' plan
admin doctor --security | tee adopted
if grep 'mezzo cluster adopt' adopted; then false; fi
for n in 1 2; do same "$(flag $n 5051 reconfiguration_policy)" any; done
same "$(flag 1 5051 max_output_size) $(flag 2 5051 max_output_size)" "$usual $edited"
eventually "admin status | grep '^Backup: .* old, at m1:'"

step the edit stays above the file of the cluster, and in the shortened file
echo 'machines "all" {
  agent { max_output_size = "9MiB" }
}' >cluster.hcl
apply | tee applied
grep 'max_output_size is overridden' applied
[ "$(flag 1 5051 max_output_size)" != "$usual" ]
eventually "on 2 grep follow_cluster $dir/agent.hcl"
on 2 cat $dir/agent.hcl
restart agent 2
same "$(flag 2 5051 max_output_size)" "$edited"
eventually 'admin status'
same "$(tasks)" "$before"
echo all steps have passed
