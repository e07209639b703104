cluster 2
teams shop
as shop-dev job run - <<'END'
job "web" {
  constraint "hostname" { is = "m1" }
  update { healthy_for = "0s" }
  task {
    image   = "box"
    command = "exec busybox sleep 1000"
  }
}
END

# The first copy goes to m2, and the second one starts by itself once m1 takes tasks.
as admin agent deactivate m1
as admin install monitoring --yes "${small[@]}" --set webhook=$hook/ops
monitoring status | grep 'is deployed, 1 of 1 ready'
as admin agent reactivate m1
both_gossip
eventually "ask 1 'count(up{daemon=\"agent\"} == 1) == 2' && day web .mem"

power_off 2
day web .mem
await_alert ops 'MezzoMachineDown m2'
ask 1 'up{instance="m2"} == 0' # the master has given up on that agent
echo "without m2: $(alerts ops | grep -v MezzoMasterSlow | paste -sd,)"

power_on 2
launch 2 join
eventually "ask 1 'up{instance=\"m2:5051\"} == 1' && ask 1 'absent(ALERTS{alertname=\"MezzoMachineDown\"})'"
eventually 'monitoring status -o json | jq -e "[.instances[] | select(.ready and .phase == \"running\")] | length == 2"'
round=2
both_gossip
eventually "ask 0 'mezzo_master_elected == 1 and on () mezzo_jobs_leader == 1'"

# This takes the only master and the only scheduler, too.
: >hook-ops
power_off 1
await_alert ops MezzoNoLeader
await_alert ops MezzoSchedulerNoLeader
echo "without m1: $(alerts ops | grep NoLeader | sort | paste -sd,)"
lacks 'MezzoMachineDown m1' alerts ops
