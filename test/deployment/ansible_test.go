//go:build deployment

package deployment

import "testing"

// Five machines become a cluster, are upgraded under a running task, and are taken apart.
func TestAnsible(t *testing.T) {
	s := newSite(t)
	s.boot("master1", "master2", "master3", "agent1", "agent2")
	s.expect(s.follow("Create a cluster"), "hello from agent[12]", 1)
	s.expect(s.run("bin/mezzo master list"), `(?m)^master\d.*(leader|follower)`, 3)
	s.expect(s.follow("Upgrade or change it"), "changed=0 ", 5)

	s.start("bin/mezzo run --name survivor -- 'exec sleep 10000'")
	s.await("bin/mezzo ps | grep 'survivor.*RUNNING'")
	s.run(`ln -sfn $MEZZO_RELEASES/1.1.0 dist; mkdir ~/cluster/group_vars ~/policies
		cp $(realpath bin)/../configs/policies/* ~/policies; rm ~/policies/*_test.rego
		echo "{mezzo_principals: [web], mezzo_policies: $HOME/policies, mezzo_agent_settings: {gc_delay: 1h}}" >~/cluster/group_vars/all.yml
		chmod 644 ~/cluster/secrets/tls/*/key.pem`) // as after a checkout from Git
	s.follow("Upgrade or change it")
	s.await("bin/mezzo ps | grep 'survivor.*RUNNING'")
	s.run("bin/mezzo run --principal web --secret-file ~/cluster/secrets/web.secret --role eng/web --user nobody -- true")
	for number := 1; number <= 5; number++ {
		s.expect(s.on(number, "test ! -e /etc/mezzo/policies/main_test.rego; /proc/$(pgrep -xo mezzod)/exe version"), `v1\.1\.0`, 1)
		s.expect(s.on(number, "stat -c 'mode %a' /etc/mezzo/tls/key.pem"), "mode 600", 1)
	}

	// A mistake never reaches a daemon.
	s.expect(s.run(`! ansible-playbook -i ~/cluster/hosts deploy/ansible/deploy.yml -e '{mezzo_master_settings: {typo: 1}}'`), "failed=1", 1)
	s.expect(s.on(1, "cat /etc/mezzo/master.hcl"), "typo", 0)

	s.follow("Take it apart")
	for number := 1; number <= 5; number++ {
		s.expect(s.on(number, "ps -e -o comm; find /usr /etc /var -name '*mezzo*'"), `(?m)mezzo|^sleep`, 0)
	}
}

// An agent that was taken over gets only its own key, whatever it tells Ansible.
func TestAnsibleDistrustsMachines(t *testing.T) {
	s := newSite(t)
	s.run(`mkdir ~/cluster ~/sent ~/packages; touch ~/packages/mezzo_1_any.deb ~/stolen
		printf '%s\n' [mezzo_masters] master1 [mezzo_agents] agent1 [mezzo_agents:vars] ansible_host=10.0.0.4 ansible_connection=local \
			ansible_become=false ansible_python_interpreter=$(command -v lying-python) ansible_remote_tmp=$HOME/sent \
			mezzo_packages=$HOME/packages >~/cluster/hosts`)
	const deploy = "ansible-playbook -i ~/cluster/hosts --limit agent1 deploy/ansible/deploy.yml"
	s.expect(s.run("ANSIBLE_INJECT_FACT_VARS=true "+deploy+" || true"), "failed=1", 1)
	s.run("ANSIBLE_INJECT_FACT_VARS=false " + deploy)
	s.run(`grep -qF "$(sed -n 2p ~/cluster/secrets/tls/agent1/key.pem)" ~/stolen`)
	s.expect(s.run(`grep -cF "$(sed -n 2p ~/cluster/secrets/tls/ca.key)" ~/stolen || true`), `^0\n`, 1)
}
