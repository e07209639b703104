//go:build linux

package filter

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func (m *machine) sh(script string) string {
	m.t.Helper()
	return m.run("", "sh", "-ec", script)
}

// rejectAll is the firewall of Oracle Cloud's images.
const rejectAll = `iptables-nft -A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT; iptables-nft -A INPUT -p icmp -j ACCEPT
	iptables-nft -A INPUT -i lo -j ACCEPT; iptables-nft -A INPUT -p udp --sport 123 --dport 123 -j ACCEPT
	iptables-nft -A INPUT -p tcp -m state --state NEW --dport 22 -j ACCEPT
	iptables-nft -A INPUT -j REJECT --reject-with icmp-host-prohibited; iptables-nft -A FORWARD -j REJECT --reject-with icmp-host-prohibited`

func TestPassageThroughIptables(t *testing.T) {
	const docker = "iptables-nft -P FORWARD DROP"
	passage := fmt.Sprintf("for way in -i -o; do iptables-nft -A FORWARD $way %s+ -j ACCEPT; done", InstanceVethPrefix("a"))
	for name, firewall := range map[string]string{
		"Docker":                     docker,
		"a last rule that rejects":   rejectAll,
		"a passage behind that rule": rejectAll + "; " + docker + "; " + passage,
		"a rule about new flows":     "iptables-nft -A FORWARD -m conntrack --ctstate NEW -j REJECT",
		"a chain that rejects":       "iptables-nft -N last; iptables-nft -A last -j REJECT; iptables-nft -A FORWARD -j last",
	} {
		t.Run(name, func(t *testing.T) {
			a, _, _ := newMachines(t)
			db, web, other := a.start("db", "10.112.1.1", nil), a.start("web", "10.112.1.2", nil), a.start("other", "10.112.1.65", nil)
			a.filter.Close()
			a.sh("iptables-nft -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT")
			a.sh("iptables-nft -A FORWARD -p tcp --dport 81 -j REJECT; " + firewall)
			before := strings.Split(a.sh("iptables-nft -S | grep -v "+VethPrefix), "\n")
			a.open(db.Container, web.Container, other.Container)
			a.filter.Close()
			for range 2 {
				must(t, a.do(func() error { return keepPassage("a") }))
			}
			web.expect("tcp", "10.112.1.1:80", "db")
			web.expect("tcp", "10.112.1.1:81", refused) // the operator's own rule still applies
			other.expect("tcp", "10.112.1.1:80", refused)
			if rules := a.sh("iptables-nft -S"); strings.Count(rules, VethPrefix) != 2 {
				t.Errorf("the passage isn't two rules:\n%s", rules)
			}
			must(t, a.do(func() error { return Destroy("a") }))
			if left := a.sh("iptables-nft -S"); left != strings.Join(before, "\n") || strings.Contains(a.sh("nft list tables"), "mezzo") {
				t.Errorf("after Destroy:\n%s", left)
			}
		})
	}
}

func TestPassageFollowsTheFirewall(t *testing.T) {
	a, _, _ := newMachines(t)
	a.sh("iptables-nft -P FORWARD DROP")
	eventually(t, "iptables has the passage", func() bool { return strings.Contains(a.sh("iptables-nft -S"), VethPrefix) })
}

// subnetOnly opens the daemons' ports to the other machines, but not to containers.
const subnetOnly = `; iptables-nft -I INPUT -s 192.0.2.0/24 -p tcp -m multiport --dports 80,5050:5057 -m comment --comment mezzo -j ACCEPT
	iptables-nft -I INPUT -s 192.0.2.0/24 -p udp --dport 5054:5055 -j ACCEPT`

const nftablesWall = `nft 'table inet wall {
	chain in { type filter hook input priority 0; policy drop; iif lo accept; ct state vmap { established : accept, invalid : drop }
		tcp dport { 22, 5040-5050 } accept; ip6 saddr ::1 accept; ip saddr { 198.51.100.0/24, 203.0.113.7 } accept; }
	chain through { type filter hook forward priority 0; ct state established,related accept; reject; }
}'`

func TestPrintedCommandsOpenFirewalls(t *testing.T) {
	const containers = "containers' connections to their machine"
	for name, c := range map[string]struct{ firewall, problems string }{
		"none":        {"iptables-nft -A INPUT -s 203.0.113.0/24 -j DROP; iptables-nft -A INPUT -m mark --mark 3 -j DROP", ""},
		"reject all":  {rejectAll, "iptables blocks TCP port 5050,5055 and UDP port 5054 and " + containers},
		"subnet only": {rejectAll + subnetOnly, "iptables blocks " + containers},
		"nftables": {nftablesWall, "the chain in of the nftables table wall blocks TCP port 5055 and UDP port 5054 and " + containers +
			"the chain through of the nftables table wall blocks containers' forwarded packets"},
		"legacy": {
			"iptables-legacy -P INPUT DROP; iptables-legacy -A FORWARD -j REJECT",
			"iptables-legacy blocks TCP port 5050,5055 and UDP port 5054 and " + containers + " and containers' forwarded packets",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := newMachines(t)
			a.serve("machine", 5054)
			a.serve("machine", 5055)
			web := a.start("web", "10.112.1.1", nil)
			b.start("db", "10.112.2.1", nil)
			a.sh(c.firewall)
			problems := ""
			for _, blockage := range a.blockages() {
				problems += blockage.Problem
				// Stub out sed, so that the command can't edit the real machine's saved rules.
				a.sh(`iptables() { iptables-nft "$@"; }; sed() { :; }; ` + blockage.Command)
			}
			if left := a.blockages(); problems != c.problems || len(left) > 0 {
				t.Errorf("the problems are %q, want %q; after their commands, they are %q", problems, c.problems, left)
			}
			must(t, a.do(func() error { return keepPassage("a") }))
			b.expect("udp", "192.0.2.1:5054", "machine")
			b.expect("tcp", "192.0.2.1:5055", "machine")
			web.expect("tcp", "192.0.2.1:5055", "machine")
			web.expect("tcp", "10.112.2.1:80", "db")
		})
	}
}

func (m *machine) blockages() (found []Blockage) {
	m.t.Helper()
	needs := Needs{
		Address: netip.MustParseAddr("192.0.2.1"), TCP: []uint16{5050, 5055}, UDP: []uint16{5054},
		Range: m.view.Network.Range, Services: []uint16{5055},
	}
	must(m.t, m.do(func() (err error) {
		found, err = FindBlockages(m.t.Context(), needs)
		return err
	}))
	return found
}

func TestOtherFirewallsAreReported(t *testing.T) {
	a, _, _ := newMachines(t)
	a.sh(nftablesWall)
	eventually(t, "both chains are reported", func() bool { return len(a.filter.Problems()) == 2 })
	for _, problem := range a.filter.Problems() {
		_, command, _ := strings.Cut(problem, ": run ")
		a.sh(command)
	}
	a.sh("nft add chain inet wall other") // a new chain triggers a check right away
	eventually(t, "the problems are gone", func() bool { return len(a.filter.Problems()) == 0 })
}
