//go:build linux

package network

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// The leader's "launched/" document lists a principal only if that principal's tasks were launched on the cluster network.
// The list stays correct after a failover.
func TestClusterNetworkLeaderVouchesForTasks(t *testing.T) { //nolint:paralleltest // it looks at all interfaces
	c, _ := withClusterNetwork(t, `range = "10.249.0.0/16"`, nil)
	on := joining(clusternet.Name)
	lasting := cluster.With(func(i *mesos.FrameworkInfo) { i.Checkpoint, i.FailoverTimeout = new(true), new(3600.0) })
	run := func(principal string, changes ...cluster.Change) {
		f := cluster.Subscribe(t, c, ofPrincipal(principal), lasting)
		f.Run(cluster.Shell("task", "sleep 1000", changes...))
		f.StepAside()
	}
	expect := func(want string) {
		t.Helper()
		var list []struct{ Name string }
		var d struct{ Data []byte }
		err := cluster.GetJSON(c.Address, "/documents", &list)
		for _, l := range list {
			if strings.HasPrefix(l.Name, "launched/") {
				err = cluster.GetJSON(c.Address, "/documents/cluster/"+l.Name, &d)
			}
		}
		if !strings.HasPrefix(string(d.Data), want) {
			t.Errorf("the leader vouches for %s, want %s: %v", d.Data, want, err)
		}
	}
	run("plain")
	f, pod := cluster.Subscribe(t, c, ofPrincipal("pods"), lasting), cluster.DefaultExecutor("pod")
	pod.Container = cluster.Shell("", "", on).Container
	f.LaunchGroup(pod, cluster.Shell("nested", "sleep 1000"))
	f.Await("nested", mesos.TaskState_TASK_RUNNING)
	f.StepAside()
	expect(`{"containers":["pods"],"front_doors":null,`)

	c.Master.Kill()
	c.Master.Start()
	c.Wait()
	run("doors", on, withNetworkLabel(clusternet.FrontDoorLabel, "8099:80"))
	expect(`{"containers":["pods"],"front_doors":["doors"],`)
}

// leasePrelude has functions that read the leases.
const leasePrelude = `
documents() { curl -fsS --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.1:5050/documents$1; }
# leases prints all leases.
leases() { for name in $(documents | jq -r '.[].name | select(startswith("leases/"))'); do documents /cluster/$name | jq -r .data | base64 -d; done; }
# holds HOST TEAM succeeds if a machine may use addresses of a team.
holds() { leases | jq -se "any(.hostname == \"$1\" and any(.blocks[]?; .principal == \"$2\"))"; }
server() { echo "job \"$1\" {
  constraint \"hostname\" { is = \"$2\" }
  task {
    image   = \"box\"
    command = \"busybox mkdir /www; echo I am $1 >/www/index.html; exec busybox httpd -f -p 8000 -h /www\"
    cpus    = 0.1
  }
}"; }
`

// A machine gives up a team's addresses when the team's last task there ends, and gets them back with the team's next
// task. Running tasks keep their addresses through a failover, even on a machine that the new leader hasn't heard from.
func TestAddressesEndWithTheLastTask(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), leasePrelude+`
		cluster 3
		teams shop bank
		server db m1 | as shop-dev job run -
		server old m2 | as shop-dev job run -
		server silent m3 | as shop-dev job run -
		server vault m1 | as bank-dev job run -
		server staying m2 | as bank-dev job run -
		get() { as $1-dev exec $2 -- busybox wget -qO- http://$3.$1.mezzo:8000/; }
		eventually 'get shop old db'
		holds m2 shop

		on 3 kill -STOP $(on 3 cat $dir/agent.pid)
		restart master 1
		eventually 'as shop-dev job stop --purge old'
		for _ in $(seq 120); do holds m2 shop >/dev/null || break; sleep 1; done
		if holds m2 shop; then false; fi
		holds m3 shop
		get bank staying vault
		on 3 kill -CONT $(on 3 cat $dir/agent.pid)

		server new m2 | as shop-dev job run -
		eventually 'get shop new db'
		get shop new db`,
		`^I am vault$`, `^I am db$`)
}

// If a machine has registered under two agent IDs, revoking the machine removes both agents, even if the machine revokes itself.
func TestRevokedMachineLosesAllItsAgents(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), leasePrelude+`
		cluster 2
		teams shop
		server db m2 | as shop-dev job run -
		on 2 sh -c "mkdir -p $dir/twin/agent; cp -a $dir/agent/joined*.pem $dir/twin/agent/; cp $dir/agent.lock.json $dir/machine.json $dir/twin/
			sed -e 's/:505\([14]\)/:605\1/' -e 's,$dir/agent\",$dir/twin/agent\",' $dir/agent.hcl >$dir/twin/agent.hcl"
		on 2 unshare -u sh -c "hostname twin; exec mezzod agent $dir/twin/agent.hcl" >twin.log 2>&1 &
		eventually '[ $(leases | jq -s length) = 3 ]'

		on 2 mezzo cluster leave --dir $dir --yes
		eventually '[ $(leases | jq -s length) = 1 ]'
		leases | jq -r '"left: " + .hostname'
		eventually 'as admin agents >agents && ! grep -E "twin|m2" agents'`,
		`^left: m1$`)
}

func TestClusterNetworkKeepsReservedPorts(t *testing.T) { //nolint:paralleltest // it looks at all interfaces
	c := newWithClusterNetwork(t, `range = "10.249.0.0/16"`, nil, "config {\nreserved_ports = [31975, 8099]\n}")
	c.Start()
	f, on := cluster.Subscribe(t, c, ofPrincipal("shop")), joining(clusternet.Name)
	f.Run(cluster.Shell("other", "sleep 1000", on, publishing(31976, 80)))
	wantFailure(t, f, "mapped", "port 31975 of this machine is among the reserved_ports", on, publishing(31975, 80))
	wantFailure(t, f, "door", "port 8099 of this machine is among the reserved_ports", on, withNetworkLabel(clusternet.FrontDoorLabel, "8099:80"))
}
