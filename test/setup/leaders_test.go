//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// leadersPrelude sets up three masters, with a service that has an instance on each machine.
const leadersPrelude = `
power_on 1; power_on 2; power_on 3
serve 1 init >/dev/null
for n in 2 3; do serve $n join $(on 1 mezzo cluster token --master) >/dev/null; done
on 1 cat $dir/tls/ca.pem >ca.pem
on 1 cat $dir/admin-secret >admin
admin() { MEZZO_MASTER=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=admin MEZZO_SECRET_FILE=admin timeout 60 mezzo "$@"; }
leading_master() { admin status --leader | sed 's/.*\.\(.\):.*/\1/'; }
leading_scheduler() { admin job scheduler members | awk '$2 == "leader" { print $1 }' | sed 's/.*\.\(.\):.*/\1/'; }
# endpoints N prints the machines of the instances that get requests, as the scheduler of machine N has them.
endpoints() { curl -fsS -m 5 --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.$1:5055/v1/endpoints/web | grep -o '"address":"[0-9.]*' | sed 's/.*\.//' | sort | xargs; }
# drop N RULE makes a machine drop the packets that match, and undrop N ends that.
drop() { on $1 nft "add table inet test; add chain inet test in { type filter hook prerouting priority -300; }; add rule inet test in ${*:2} drop"; }
undrop() { on $1 nft delete table inet test; }
admin job run - >/dev/null <<'END'
job "web" {
  count  = 3
  spread = ["hostname"]
  task {
    command  = "exec busybox httpd -f -p $PORT0"
    networks = ["host"]
    cpus     = 0.1
    port "http" {}
  }
}
END
eventually '[[ $(endpoints 1) = "1 2 3" ]]'
`

// The machine that runs both leaders dies. Recovery takes no longer than after losing any other machine.
func TestLeadersMachineDies(t *testing.T) { //nolint:paralleltest // it measures time
	out := lan.RunMachines(t, t.TempDir(), leadersPrelude+`
		until dead=$(leading_master); old=$(leading_scheduler); [[ $old && $old = "$dead" ]]; do
			[[ -z $old ]] || restart jobs $old
			eventually 'admin job status web'
		done
		other=$((dead % 3 + 1))
		SECONDS=0
		power_off $dead
		until now=$(endpoints $other) && [[ $now != *$dead* ]] || ((SECONDS > 15)); do sleep 0.3; done
		echo "out of service after $SECONDS s"
		((SECONDS <= 15))
		[[ $now = ?\ ? ]]
		until [[ $(endpoints $other) = ?\ ?\ ? ]] || ((SECONDS > 90)); do sleep 0.5; done
		echo "full strength after $SECONDS s"
		((SECONDS >= 55 && SECONDS <= 90))

		power_on $dead
		serve $dead $( ((dead == 1)) && echo init || echo join) >/dev/null
		eventually 'admin status'`,
		`out of service after`, `full strength after`)
	t.Log(out)
}

// A leading scheduler that can't reach the masters hands over leadership, but only to a scheduler that can reach them. The
// test also blocks the new leader's connections to instances on other machines. The leader must keep those instances in service.
func TestSchedulerCutOffFromMasters(t *testing.T) { //nolint:paralleltest // it starts many daemons
	lan.RunMachines(t, t.TempDir(), leadersPrelude+`
		elections() { for n in 1 2 3; do on $n cat $dir/logs/jobs.log; done | grep -c 'this scheduler is the leader'; }
		old=$(leading_scheduler)
		before=$(elections)
		for n in 1 2 3; do drop $n ip saddr 10.7.0.1-10.7.0.3 tcp dport 5050; done
		sleep 10
		refused "^Problem.*can't (run jobs|check your credentials)" admin status
		sleep 15
		[[ $(elections) = "$before" ]]

		for n in 1 2 3; do
			undrop $n
			drop $n ip saddr 10.7.0.$old tcp dport 5050
			drop $n ip saddr != 10.7.0.$n ip saddr != 10.7.0.$old tcp dport 31000-32000
		done
		eventually "(( \$(elections) > $before ))"
		eventually 'echo value | admin job secret set changed'
		new=$(leading_scheduler)
		[[ $new != "$old" ]]
		for _ in $(seq 15); do [[ $(endpoints $new) = '1 2 3' ]]; sleep 1; done
		[[ $(elections) = $((before + 1)) ]]
		admin status`,
		`^Problem`, `Healthy: +yes`, `can't take over: it can't reach the leading master`)
}
