//go:build linux

package filter

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/google/nftables"
)

// firewall describes another program's firewall, and the traffic that it has to allow. The commands that we suggest for opening it
// match containers by device, not by address range. That way, the added rules are harmless after the machine leaves the cluster.
type firewall struct {
	opening

	name    string
	command func(opening) string
}

// identify returns the firewall that dropped a packet in a chain. The path lists the chains that the packet entered.
func identify(c *nftables.Chain, path []string) *firewall {
	switch {
	case c.Table.Name == "firewalld":
		return firewalld(path)
	case isIptables(c, "INPUT") && slices.Contains(path, "ufw-user-input"):
		return ufw(path)
	case isIptables(c, "INPUT"):
		return iptables("iptables")
	}
	return plainNftables(c)
}

func (f *firewall) blockage() Blockage {
	var blocked []string
	if len(f.tcp) > 0 {
		blocked = append(blocked, "TCP port "+joinPorts(f.tcp))
	}
	if len(f.udp) > 0 {
		blocked = append(blocked, "UDP port "+joinPorts(f.udp))
	}
	if f.services {
		blocked = append(blocked, "containers' connections to their machine")
	}
	if f.forwarding {
		blocked = append(blocked, "containers' forwarded packets")
	}
	return Blockage{Problem: f.name + " blocks " + strings.Join(blocked, " and "), Command: f.command(f.opening)}
}

func joinPorts(ports []uint16) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ",")
}

// portRules returns one rule for each protocol that has closed ports. The format's arguments are the protocol and the port list.
func (o opening) portRules(format string) (rules []string) {
	if len(o.tcp) > 0 {
		rules = append(rules, fmt.Sprintf(format, "tcp", joinPorts(o.tcp)))
	}
	if len(o.udp) > 0 {
		rules = append(rules, fmt.Sprintf(format, "udp", joinPorts(o.udp)))
	}
	return rules
}

func ufw(path []string) *firewall {
	allow := "ufw allow "
	if path[len(path)-1] == "ufw-user-input" { // one of the operator's rules denied the packet, so ours must come first
		allow = "ufw prepend allow "
	}
	return &firewall{name: "ufw", command: func(o opening) string {
		rules := o.portRules("%[2]s/%[1]s")
		if o.services {
			rules = append(rules, "in on "+VethPrefix+"+")
		}
		return allow + strings.Join(rules, " && "+allow)
	}}
}

// firewalld returns a firewall whose command opens ports in the zone that dropped the first packet. The command changes both
// the running and the saved configuration, so no reload is needed. A reload would delete other programs' iptables rules.
func firewalld(path []string) *firewall {
	const zoneChain = "filter_IN_"
	nowAndSaved := func(flags string) string { return "firewall-cmd" + flags + " && firewall-cmd --permanent" + flags }
	zone := ""
	if n := slices.IndexFunc(path, func(chain string) bool { return strings.HasPrefix(chain, zoneChain) }); n >= 0 {
		zone = " --zone=" + strings.TrimPrefix(path[n], zoneChain)
	}
	return &firewall{name: "firewalld", command: func(o opening) string {
		var commands []string
		var ports strings.Builder
		for _, port := range o.tcp {
			fmt.Fprintf(&ports, " --add-port=%d/tcp", port)
		}
		for _, port := range o.udp {
			fmt.Fprintf(&ports, " --add-port=%d/udp", port)
		}
		if ports.Len() > 0 {
			commands = append(commands, nowAndSaved(zone+ports.String()))
		}
		if o.services || o.forwarding {
			commands = append(commands, nowAndSaved(" --zone=trusted --add-interface="+VethPrefix+"+ --add-interface="+TunnelPrefix+"+"))
		}
		return strings.Join(commands, " && ")
	}}
}

// iptables returns a firewall whose command adds the rules, and also edits the rules file that's loaded at boot. The
// command doesn't just save all current rules, because those include the rules of Docker and other programs.
func iptables(program string) *firewall {
	return &firewall{name: program, command: func(o opening) string {
		rules := o.portRules("INPUT -p %s -m multiport --dports %s")
		if o.services {
			rules = append(rules, "INPUT -i "+VethPrefix+"+")
		}
		if o.forwarding {
			rules = append(rules, "FORWARD -i "+VethPrefix+"+", "FORWARD -o "+VethPrefix+"+")
		}
		file := savedRules(`(?m)^\*filter`, "/etc/iptables/rules.v4", "/etc/sysconfig/iptables", "/etc/iptables/iptables.rules")
		return forEach(rules, program+" -I $r -j ACCEPT", `sed -i "/^\*filter/,/^COMMIT/s/^COMMIT/-I $r -j ACCEPT\n&/" `, file)
	}}
}

func plainNftables(c *nftables.Chain) *firewall {
	table := "inet " + c.Table.Name
	if c.Table.Family == nftables.TableFamilyIPv4 {
		table = "ip " + c.Table.Name
	}
	return &firewall{name: "the chain " + c.Name + " of the nftables table " + c.Table.Name, command: func(o opening) string {
		rules := o.portRules("%s dport {%s}")
		if o.services || o.forwarding {
			rules = append(rules, `iifname "`+VethPrefix+`*"`)
		}
		if o.forwarding {
			rules = append(rules, `oifname "`+VethPrefix+`*"`)
		}
		// Only append to a file that defines the chain. A rule for an undefined chain would keep the whole firewall from loading.
		definition := `(?s)table ` + regexp.QuoteMeta(table) + `\s*\{.*chain ` + regexp.QuoteMeta(c.Name) + `\s*\{`
		insert := `"insert rule ` + table + " " + c.Name + ` $r accept"`
		file := savedRules(definition, "/etc/nftables.conf", "/etc/sysconfig/nftables.conf")
		return forEach(rules, "nft "+insert, "echo "+insert+" >>", file)
	}}
}

func savedRules(pattern string, files ...string) string {
	for _, file := range files {
		if text, _ := os.ReadFile(file); regexp.MustCompile(pattern).Match(text) { //nolint:gosec // the names are constants
			return file
		}
	}
	return ""
}

// forEach returns a shell loop that applies each rule, and also saves it if a file is given. The commands get the rule in $r.
func forEach(rules []string, apply, save, file string) string {
	loop := "for r in '" + strings.Join(rules, "' '") + "'; do " + apply
	if file == "" {
		return loop + "; done  # also add these rules to whatever loads the firewall at boot"
	}
	return loop + " && " + save + file + "; done"
}
