cluster 1
add_master() { serve $1 join "$(on $2 mezzo cluster token --master --recover $dir/master.hcl)" >/dev/null; }
leave() { on $1 mezzo cluster leave --dir $dir --yes "${@:2}" 2>&1 | tee left; wait ${command[$1]}; }
# holding N prints the files on a machine that have the cluster's key, the master's own key, admin's secret, or the recovery token.
holding() { on $1 grep -rlaFf secrets $dir || [ $? = 1 ]; }
power_on 2
add_master 2 1
on 1 cat $dir/cluster.key $dir/admin-secret $dir/master/registry/recovery-token >secrets
on 1 sed -n 2p $dir/tls/key.pem >>secrets
[ "$(holding 1 | wc -l)" -ge 4 ]
on 1 sh -c "mkdir -p $dir/backups; cp $dir/cluster.key $dir/backups/planted; echo older >$dir/cluster.key.before-x"

echo the leader leaves
leave 1
grep "Erasing the cluster's keys" left
lacks . holding 1
on 1 find $dir -type f >files
lacks '/(registry|store|backups|tls)/|/master/documents/' cat files
grep '/old-.*/master/audit/' files
grep '/old-.*/cluster.key.before-x' files

echo it joins again, and has a key that the others lack
add_master 1 2
on 1 sh -c "openssl rand -hex 32 >>$dir/cluster.key"
on 1 tail -n 1 $dir/cluster.key >secrets
leave 1
grep 'they stay on this disk' left
holding 1 | grep '/old-.*/cluster.key'

echo the last master is reset
on 2 cat $dir/cluster.key >secrets
leave 2 --force
grep 'they stay on this disk' left
holding 2 | grep '/old-.*/cluster.key'
echo all steps have passed
