//go:build linux

package filter

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// A packet must pass every table, so our table can't override another firewall. Docker, ufw and some clouds make iptables drop
// all forwarded packets. On such machines, the Filter adds a passage: two iptables rules that accept packets from and to the
// agent's veths. The passage goes as late in the chain as possible, so the operator's own rules for containers still apply.

// withChains passes other programs' filter chains to the callback. It includes only chains attached to an IPv4 netfilter hook.
func withChains(use func(*tracer, []*nftables.Chain) error) error {
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return fmt.Errorf("connect to nftables: %w", err)
	}
	defer conn.CloseLasting() //nolint:errcheck // nothing is waiting to be sent
	chains, err := conn.ListChains()
	if err != nil {
		return fmt.Errorf("list the chains of nftables: %w", err)
	}
	t := newTracer(conn)
	err = use(t, slices.DeleteFunc(chains, func(c *nftables.Chain) bool {
		seesIPv4 := c.Table.Family == nftables.TableFamilyIPv4 || c.Table.Family == nftables.TableFamilyINet
		return !seesIPv4 || c.Hooknum == nil || c.Type != nftables.ChainTypeFilter || isOurTable(c.Table)
	}))
	return errors.Join(err, t.err)
}

func isIptables(c *nftables.Chain, name string) bool {
	return c.Table.Family == nftables.TableFamilyIPv4 && c.Table.Name == "filter" && c.Name == name
}

// withForwardRules passes the iptables FORWARD chain, if it exists, to the callback. It then commits the callback's changes.
func withForwardRules(change func(*tracer, *nftables.Chain, []*nftables.Rule) error) error {
	return withChains(func(t *tracer, chains []*nftables.Chain) error {
		n := slices.IndexFunc(chains, func(c *nftables.Chain) bool { return isIptables(c, "FORWARD") })
		if n < 0 {
			return nil
		}
		if err := change(t, chains[n], t.rulesOf(chains[n].Table, chains[n].Name)); err != nil || t.err != nil {
			return err
		}
		return t.conn.Flush()
	})
}

// keepPassage adds the accept rules for an agent's veths if iptables needs them, and keeps them ahead of any catch-all reject rule.
func keepPassage(instance string) error {
	return withForwardRules(func(t *tracer, c *nftables.Chain, rules []*nftables.Rule) error {
		anyNew := packet{state: expr.CtStateBitNEW}
		end := slices.IndexFunc(rules, func(r *nftables.Rule) bool { return t.rule(c.Table, r, anyNew) == dropped })
		reached, add, position := rules, t.conn.AddRule, uint64(0)
		if end >= 0 {
			reached, add, position = rules[:end], t.conn.InsertRule, rules[end].Handle
		}
		if end < 0 && !dropsByDefault(c) || len(passageAmong(reached, instance)) >= 2 {
			return nil
		}
		for _, device := range []field{inDevice, outDevice} {
			// Add a counter as iptables would, because iptables can only list rules in its own format.
			accepting := rule(device.startsWith(InstanceVethPrefix(instance)), clause{&expr.Counter{}}, accept)
			add(&nftables.Rule{Table: c.Table, Chain: c, Position: position, Exprs: accepting})
		}
		return deleteRules(t.conn, passageAmong(rules, instance))
	})
}

func removePassage(instance string) error {
	return withForwardRules(func(t *tracer, _ *nftables.Chain, rules []*nftables.Rule) error {
		return deleteRules(t.conn, passageAmong(rules, instance))
	})
}

func deleteRules(conn *nftables.Conn, rules []*nftables.Rule) (err error) {
	for _, r := range rules {
		err = errors.Join(err, conn.DelRule(r))
	}
	return err
}

func passageAmong(rules []*nftables.Rule, instance string) []*nftables.Rule {
	namesVeths := func(e expr.Any) bool {
		comparison, ok := e.(*expr.Cmp)
		return ok && bytes.Equal(comparison.Data, []byte(InstanceVethPrefix(instance)))
	}
	return slices.DeleteFunc(slices.Clone(rules), func(r *nftables.Rule) bool { return !slices.ContainsFunc(r.Exprs, namesVeths) })
}
