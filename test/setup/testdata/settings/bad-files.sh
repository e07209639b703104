power_on 1
found
for n in 2 3; do add $n; done
write good
apply
cp cluster.hcl good.hcl
keep_busy
before=$(tasks)
daemons=$(pids 1 2 3)

step mistakes that the check finds
write bad 'master { offer_timeuot = "1m" }'
refused 'offer_timeuot' apply
cat refusal
write bad 'plugin "isolator" "cgroups" {
  config { limit_swop = true }
}'
refused 'limit_swop' apply
write bad
echo 'machines "cad" { hosts = ["cad-*"] }' >>cluster.hcl
refused '"cad-\*" matches no machine' apply
write bad "$(mine 1.0.0)"
refused "signature|trusted_keys" apply
lacks . cat starts
write bad
apply --dry-run | grep 'MARK.*good.*->.*MARK.*bad'
same "$(pids 1 2 3)" "$daemons"

step a setting that cuts an agent off: a master without a fault domain refuses agents that have one
write bad
printf 'machines "far" {\nhosts = ["m2", "m3"]\nagent {\nregion = "east"\nzone = "a"\n}\n}\n' >>cluster.hcl
untouched=$(pids 1 3)
refused 'has stopped' apply --timeout 20s
cat refusal
same "$(pids 1 3)" "$untouched"
tasks_get good 1 2 3

step the only master does not start, so nobody can tell it to go back
cp good.hcl cluster.hcl
printf 'machines "masters" {\nhosts = ["m1"]\n%s\n}\n' "$(broken_hook)" >>cluster.hcl
refused 'nonsense' apply --timeout 30s
cat refusal
eventually 'admin status'
tasks_get good 1 2 3
admin cluster export | diff good.hcl -

step two administrators at once
write first
apply >first 2>&1 &
first_command=$!
eventually 'grep Changing first'
write second
refused 'is changing the cluster' apply
wait $first_command
tasks_get first 1 2 3

step the way back
admin cluster rollback "${pace[@]}"
tasks_get good 1 2 3
admin cluster history
same "$(tasks)" "$before"
echo all steps have passed
