//go:build deployment

package deployment

import (
	"strconv"
	"strings"
	"testing"
)

const playbook = "ansible-playbook -i ~/cluster/hosts deploy/ansible/deploy.yml"

// Five machines become a cluster, and are upgraded under a running task. One of them leaves and comes back, and all are taken apart.
func TestAnsible(t *testing.T) {
	const masters = `(?m)^master\d.*(leader|follower)`
	s := newSite(t)
	s.boot("master1", "master2", "master3", "agent1", "agent2")
	s.run(`mkdir -p ~/checkout/deploy/ansible/host_vars; echo 'mezzo_attributes: {rack: r7}' >~/checkout/deploy/ansible/host_vars/agent2.yml`)
	s.expect(s.follow("Create a cluster"), `hello from (master|agent)\d`, 1)
	s.expect(s.run("bin/mezzo master list"), masters, 3)
	s.expect(s.run("bin/mezzo agents -o json"), `"r7"`, 1)
	s.expect(s.run(strings.Replace(runJob, "mezzo", "bin/mezzo", 1)), "once: run 1 succeeded", 1)
	s.expect(s.follow("Upgrade or change it"), "changed=0 ", 5)

	s.start("bin/mezzo run --name survivor -- 'exec sleep 10000'")
	s.await("bin/mezzo ps | grep 'survivor.*RUNNING'")
	s.on(4, "echo '# edited' >>/etc/mezzo/agent.hcl")
	s.run("ln -sfn $MEZZO_RELEASES/1.1.0 dist")
	s.upgradeInOrder()
	s.await("bin/mezzo ps | grep 'survivor.*RUNNING'")
	s.on(4, "grep edited /etc/mezzo/agent.hcl")
	for number := 1; number <= 5; number++ {
		s.expectRunning(number, "1.1.0", "agent")
	}

	s.follow("Remove a machine")
	s.expect(s.run("bin/mezzo master list"), masters, 2)
	s.follow("Upgrade or change it")
	s.expect(s.run("bin/mezzo master list"), masters, 3)

	// A variable of the earlier role is never silently ignored.
	s.expect(s.run("! "+playbook+" -e mezzo_policies=/policies"), "no longer has mezzo_policies", 1)

	s.follow("Take it apart")
	for number := 1; number <= 5; number++ {
		s.expect(s.on(number, "ps -e -o comm; find /usr /etc /var -name '*mezzo*'"), `(?m)mezzo|^sleep`, 0)
	}
}

// upgradeInOrder runs the playbook on five machines, of which the first two have one leader each. It must restart the masters, the
// agents and the job schedulers in that order, each leader after its followers.
func (s *site) upgradeInOrder() {
	s.t.Helper()
	s.expect(s.run("bin/mezzo master list"), `(?m)^master1 .* leader `, 1)
	s.run("lead-schedulers 2")
	s.expect(s.run("! "+playbook+" --limit master3"), "has left out master1, master2, agent1, agent2", 1)
	s.follow("Upgrade or change it")
	var last int
	for _, daemon := range []struct {
		machine int
		name    string
	}{{3, "master"}, {2, "master"}, {1, "master"}, {4, "agent"}, {5, "agent"}, {1, "jobs"}, {3, "jobs"}, {2, "jobs"}} {
		s.expectRunning(daemon.machine, "1.1.0", daemon.name)
		printed := s.on(daemon.machine, "systemctl show -P ExecMainStartTimestampMonotonic mezzo-"+daemon.name) // containers share that clock
		started, err := strconv.Atoi(strings.TrimSpace(printed))
		if err != nil || started < last {
			s.t.Fatalf("mezzo-%s on machine %d has restarted too early: at %q, which is before %d", daemon.name, daemon.machine, printed, last)
		}
		last = started
	}
}

// The role changes nothing on a machine that the role of 0.1.0 has set up, and starts no second cluster next to it.
func TestAnsibleSparesOldCluster(t *testing.T) {
	s := newSite(t)
	s.boot("old", "new")
	s.on(1, `dpkg --install /releases/1.0.0/*.deb
		sed -i '1i # Ansible writes this file. Change the inventory instead.' /etc/mezzo/master.hcl
		systemctl start mezzo-master
		mezzo wait --agents 0`)
	const state = "systemctl show -P MainPID mezzo-master; mezzo --version; find /etc/mezzo -type f | sort | xargs sha256sum"
	before := s.on(1, state)
	s.run(`mkdir ~/cluster; ln -sfn $MEZZO_RELEASES/1.1.0 dist; export ANSIBLE_INJECT_FACT_VARS=false
		printf '%s\n' [mezzo_masters] 'old ansible_host=10.0.0.1' 'new ansible_host=10.0.0.2' [mezzo_agents] [all:vars] ansible_user=root >~/cluster/hosts`)
	s.expect(s.run("! "+playbook), "this role leaves it as it is", 1)
	s.expect(s.run("! "+playbook+" --limit new"), "has no cluster to join", 1)
	if after := s.on(1, state); after != before {
		t.Errorf("the machine has changed from\n%s\nto\n%s", before, after)
	}
	s.on(2, "test ! -e /etc/mezzo")
}

// An agent that was taken over gets only a token for one agent, whatever it tells Ansible.
func TestAnsibleDistrustsMachines(t *testing.T) {
	s := newSite(t)
	s.boot("master1")
	s.run(`mkdir ~/cluster ~/sent ~/packages; touch ~/packages/mezzo_1_any.deb ~/stolen
		printf '%s\n' [mezzo_masters] 'master1 ansible_host=10.0.0.1 ansible_user=root' [mezzo_agents] agent1 [mezzo_agents:vars] \
			ansible_host=10.0.0.4 ansible_connection=local ansible_become=false ansible_python_interpreter=$(command -v lying-python) \
			ansible_remote_tmp=$HOME/sent mezzo_packages=$HOME/packages >~/cluster/hosts`)
	s.expect(s.run("ANSIBLE_INJECT_FACT_VARS=true "+playbook+" --limit agent1 || true"), "failed=1", 1)
	s.run("ANSIBLE_INJECT_FACT_VARS=false " + playbook)
	s.expect(s.run(`grep -aoE 'mezzo-(agent|master)\.[0-9a-f]{12}' ~/stolen | sort -u | cut -d . -f 1`), `^mezzo-agent\n$`, 1)
	s.expect(s.on(1, "mezzo cluster token list"), `agent .* 0 of 1 `, 1)
	s.expect(s.run(`grep -acF "$(cat ~/cluster/secrets/admin.secret)" ~/stolen || true`), `^0\n`, 1)
}
