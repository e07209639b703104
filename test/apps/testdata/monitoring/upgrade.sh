cluster 2
teams mezzo-monitoring
sed 's/^job "monitoring" {/&\n  meta = { package = "monitoring" }/' shared/release.hcl >release.hcl
as admin agent deactivate m1
as admin job run --team mezzo-monitoring release.hcl "${small[@]}" --set webhook=$hook/ops
as admin agent reactivate m1
reach 0 9090
eventually "ask 0 'up == 1'"
before=$(date +%s.%3N)
round=2

always='groups: [{name: own, rules: [{alert: Always, expr: vector(1)}]}]'
as admin install monitoring --yes --set "rules=$always"
both_gossip
ask 0 "up @ $before"
await_alert ops Always

# Rules that Prometheus refuses cost only one of the copies, until the update has gone back.
refused 'keep failing' as admin install monitoring --yes --set 'rules=groups: [{name: own, rules: [{alert: Broken, expr: "("}]}]'
eventually 'monitoring status | grep "2 of 2 ready"'
as admin install monitoring --yes | tee unchanged
grep 'rules=.*Always' unchanged
echo all steps have passed
