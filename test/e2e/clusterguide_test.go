//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

var printedToken = regexp.MustCompile(`mezzo-(agent|master)\.[0-9a-f]+\.[\w-]+`)

// This test follows the guides to create a cluster, grow it to three masters, and remove machines from it. Beforehand, the first
// machine runs the shipped configuration, and the second gets an agent.hcl that an operator has edited.
func TestClusterGuide(t *testing.T) {
	t.Parallel()
	all := []string{"master1", "agent1", "master2", "master3"}
	m := startMachines(t, all...)
	for _, name := range all {
		m.run(name, "make install; export MEZZO_CONFIG_DIR=/root/logins")
		t.Cleanup(func() {
			m.run(name, "systemctl stop mezzo-jobs")
			m.stop(name)
			m.run(name, "/usr/local/lib/mezzo/isolator-cluster remove /var/lib/mezzo/agent/plugins/isolator-cluster") // wireguard-go outlives the agent
		})
	}
	refused := func(machine, command, want string) {
		t.Helper()
		if got := m.run(machine, "if "+command+"; then false; fi"); !strings.Contains(got, want) {
			t.Fatalf("%s: want %q, got:\n%s", command, want, got)
		}
	}
	m.run("master1", "systemctl enable --now mezzo-master mezzo-agent mezzo-jobs; mezzo wait")
	m.run("master1", "mezzo run -- 'echo started; sleep 1000' >/run/old 2>&1 & until grep -qx started /run/old; do sleep 0.1; done")
	refused("master1", "mezzo cluster init", "still has tasks")
	m.run("master1", "systemctl stop mezzo-agent; systemctl start mezzo-agent; mezzo wait")
	m.run("agent1", "cp /etc/mezzo/agent.hcl shipped.hcl; echo '# mine' >>/etc/mezzo/agent.hcl")
	refused("agent1", "mezzo cluster init", "of its own, so it may belong to a cluster: /etc/mezzo/agent.hcl.")
	m.run("agent1", "grep mine /etc/mezzo/agent.hcl; cp shipped.hcl /etc/mezzo/agent.hcl")

	token := ""
	for _, section := range [][2]string{
		{"cluster.md", ""}, {"cluster.md", "Run something"},
		{"masters.md", "Grow from one master to three"}, {"masters.md", "Replace a master"}, {"cluster.md", "Remove a machine"},
	} {
		for _, s := range steps(t, "docs/"+section[0], section[1]) {
			got := m.run(s.machines[0], strings.ReplaceAll(s.text, "TOKEN", token))
			if t.Failed() || !strings.Contains(got, s.output) {
				t.Fatalf("%s prints\n%s\nand should print\n%s", s.text, got, s.output)
			}
			if printed := printedToken.FindString(got); printed != "" {
				token = printed
			}
		}
	}
	m.run("master1", "ls /var/lib/mezzo/old-*/master/registry; mezzo cluster init -o json | grep '\"changed\": false'")
	m.run("master1", "systemctl stop mezzo-jobs; mezzo cluster join -o json | grep '\"changed\": true'; mezzo job status")
	m.run("agent1", "ls /etc/mezzo/old-*/agent.hcl; if systemctl is-active mezzo-agent; then false; fi")
	m.run("agent1", "mezzo cluster join "+printedToken.FindString(m.run("master1", "mezzo cluster token")))
}
