//go:build linux

package filter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// A packet must pass every table, so ours can't overrule another firewall. Docker and ufw make iptables drop all that is forwarded. There, the
// Filter appends a passage: two rules that accept what comes from or goes to its veths. Other firewalls belong to their operators, who are told.

// checkFirewalls adds the passage where it's needed, and returns the problems with other firewalls.
func checkFirewalls(ctx context.Context, instance string) []string {
	problems := checkLegacyFirewall(ctx)
	conn, chains, err := forwardChains()
	if err != nil {
		return append(problems, err.Error())
	}
	defer conn.CloseLasting() //nolint:errcheck // nothing is waiting to be sent
	for _, c := range chains {
		drops := c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
		switch {
		case drops && isIptables(c):
			if err := addPassage(conn, c, instance); err != nil {
				problems = append(problems, fmt.Sprintf("iptables drops forwarded packets, and the network's couldn't be let through: %v", err))
			}
		case c.Table.Name == "firewalld" && !mentionsVeths(conn, c.Table):
			problems = append(problems, "firewalld rejects the containers' packets: run firewall-cmd --permanent --zone=trusted "+
				"--add-interface="+VethPrefix+"+ --add-interface="+TunnelPrefix+"+, and then firewall-cmd --reload")
		case drops && !mentionsVeths(conn, c.Table):
			problems = append(problems, fmt.Sprintf(`the chain %s of the nftables table %s drops the containers' packets: `+
				`add the rules iifname "%[3]s*" accept and oifname "%[3]s*" accept`, c.Name, c.Table.Name, VethPrefix))
		}
	}
	return problems
}

// forwardChains returns the chains that forwarded IPv4 packets pass, and a connection that the caller closes.
func forwardChains() (*nftables.Conn, []*nftables.Chain, error) {
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, nil, fmt.Errorf("connect to nftables: %w", err)
	}
	chains, err := conn.ListChains()
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("list the chains of nftables: %w", err), conn.CloseLasting())
	}
	return conn, slices.DeleteFunc(chains, func(c *nftables.Chain) bool {
		seesIPv4 := c.Table.Family == nftables.TableFamilyIPv4 || c.Table.Family == nftables.TableFamilyINet
		return !seesIPv4 || c.Hooknum == nil || *c.Hooknum != *nftables.ChainHookForward
	}), nil
}

func isIptables(c *nftables.Chain) bool {
	return c.Table.Family == nftables.TableFamilyIPv4 && c.Table.Name == "filter" && c.Name == "FORWARD"
}

// passage returns the rules of a chain that are an agent's passage.
func passage(conn *nftables.Conn, c *nftables.Chain, instance string) ([]*nftables.Rule, error) {
	rules, err := conn.GetRules(c.Table, c)
	if err != nil {
		return nil, fmt.Errorf("list the rules of the chain %s: %w", c.Name, err)
	}
	return slices.DeleteFunc(rules, func(r *nftables.Rule) bool { return !mentions(r, InstanceVethPrefix(instance)) }), nil
}

func addPassage(conn *nftables.Conn, c *nftables.Chain, instance string) error {
	if rules, err := passage(conn, c, instance); err != nil || len(rules) > 0 {
		return err
	}
	for _, device := range []field{inDevice, outDevice} {
		// iptables can list only rules that it could have written itself.
		conn.AddRule(&nftables.Rule{Table: c.Table, Chain: c, Exprs: rule(device.startsWith(InstanceVethPrefix(instance)), clause{&expr.Counter{}}, accept)})
	}
	return conn.Flush()
}

func removePassage(instance string) error {
	conn, chains, err := forwardChains()
	if err != nil {
		return err
	}
	defer conn.CloseLasting() //nolint:errcheck // nothing is waiting to be sent
	i := slices.IndexFunc(chains, isIptables)
	if i < 0 {
		return nil
	}
	rules, err := passage(conn, chains[i], instance)
	for _, r := range rules {
		err = errors.Join(err, conn.DelRule(r))
	}
	return errors.Join(err, conn.Flush())
}

// mentionsVeths reports whether a table has a rule about the veths. If so, its operator has thought of them.
func mentionsVeths(conn *nftables.Conn, table *nftables.Table) bool {
	chains, _ := conn.ListChainsOfTableFamily(table.Family) // the next check tries again
	return slices.ContainsFunc(chains, func(c *nftables.Chain) bool {
		if c.Table.Name != table.Name {
			return false
		}
		rules, _ := conn.GetRules(table, c)
		return slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return mentions(r, VethPrefix) })
	})
}

func mentions(r *nftables.Rule, devicePrefix string) bool {
	return slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		comparison, ok := e.(*expr.Cmp)
		return ok && bytes.HasPrefix(comparison.Data, []byte(devicePrefix))
	})
}

// checkLegacyFirewall looks at the older implementation of iptables, which nftables doesn't show.
func checkLegacyFirewall(ctx context.Context) []string {
	if tables, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names"); !bytes.Contains(tables, []byte("filter")) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	rules, _ := exec.CommandContext(ctx, "iptables-legacy", "--wait", "--list-rules", "FORWARD").Output() // without it, there is no telling
	if !bytes.Contains(rules, []byte("-P FORWARD DROP")) || bytes.Contains(rules, []byte(VethPrefix)) {
		return nil
	}
	return []string{fmt.Sprintf("iptables-legacy drops the containers' packets: run iptables-legacy -A FORWARD -i %[1]s+ -j ACCEPT, "+
		"and the same with -o in place of -i", VethPrefix)}
}
