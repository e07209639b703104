//go:build deployment

package deployment

import (
	"slices"
	"strconv"
	"strings"
)

// state holds the network settings and firewall rules that must be restored when a machine leaves its cluster, as lines of text.
type state struct{ network, rules []string }

func (s *site) state(machine int) state {
	s.t.Helper()
	// Ignore the settings that the kernel changes by itself. For example, its WireGuard module turns off send_redirects until the next boot.
	const ignored = `nf_conntrack_count|nf_log|stable_secret|tcp_fastopen_key|conf.all.send_redirects`
	return state{
		network: strings.Split(s.on(machine, `sysctl -a -r '^(net|user)\.' 2>/dev/null | grep -vE '`+ignored+`'
			ip -o link | cut -d ' ' -f 2; ip -4 -o address | cut -d ' ' -f 2-; ip -4 route show table all; ip rule`), "\n"),
		rules: strings.Split(s.on(machine, "nft --stateless list ruleset 2>/dev/null"), "\n"),
	}
}

// checkUndone checks that the machines are as they were before they joined, except for the firewall rules that the operator added.
// Those rules are persistent, so a reboot shows which rules the machines should have.
func (s *site) checkUndone(before [3]state) {
	s.t.Helper()
	left := [...]state{master1: s.state(master1), agent1: s.state(agent1)}
	s.checkDocker()
	s.reboot()
	for _, machine := range []int{master1, agent1} {
		rebooted := s.state(machine)
		for problem, lines := range map[string][]string{
			"has lost these settings":         without(before[machine].network, left[machine].network),
			"has new settings":                without(left[machine].network, before[machine].network),
			"has lost these rules":            without(before[machine].rules, left[machine].rules),
			"has rules that a reboot removes": without(left[machine].rules, rebooted.rules),
		} {
			if len(lines) > 0 {
				s.t.Errorf("machine %d %s:\n%s", machine, problem, strings.Join(lines, "\n"))
			}
		}
	}
}

func without(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// askThrough is a script that sends a DNS query from a neighboring host, which uses machine $2 as its router.
// Only the query goes through that machine. The reply comes back directly.
const askThrough = `ip netns add neighbor
	trap 'ip link delete neighbor; ip netns delete neighbor' EXIT
	ip link add neighbor up master cluster type veth peer eth0 netns neighbor
	ip -n neighbor address add 10.0.0.9/24 dev eth0
	ip -n neighbor link set eth0 up
	ip -n neighbor route add 10.0.0.254 via 10.0.0.$2
	ip netns exec neighbor dig +short +tries=2 +timeout=2 -p 5300 @10.0.0.254 www.example.com || true`

// routes reports whether a machine forwards a neighbor's packets.
func (s *site) routes(machine int) bool {
	s.t.Helper()
	return slices.Contains(strings.Split(s.run(askThrough, strconv.Itoa(machine)), "\n"), "10.0.0.254")
}

func (s *site) checkNoRouting() {
	s.t.Helper()
	for _, machine := range []int{master1, agent1} {
		if s.routes(machine) {
			s.t.Errorf("machine %d forwards a neighbor's packets", machine)
		}
	}
}
