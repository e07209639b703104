package leaser

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

const (
	// maxLines is the maximum number of agent problems in a report, and also the maximum number of agent warnings.
	maxLines = 20
	// maxNames is the maximum number of machines that one line lists.
	maxNames = 3
)

// findings maps each message to the names of the machines that it applies to.
type findings map[string][]string

func (f findings) add(machine string, texts ...string) {
	for _, text := range texts {
		if text != "" {
			text = printable(text)
			f[text] = append(f[text], machine)
		}
	}
}

// lines returns a line for each message, up to maxLines. The most widely reported messages come first, so one agent can't crowd them out.
func (f findings) lines() (lines []string) {
	texts := slices.SortedFunc(maps.Keys(f), func(a, b string) int {
		return cmp.Or(len(f[b])-len(f[a]), strings.Compare(a, b))
	})
	for _, text := range texts[:min(len(texts), maxLines)] {
		lines = append(lines, "on "+someOf(f[text])+": "+text)
	}
	if len(texts) > maxLines {
		lines = append(lines, fmt.Sprintf("%d more are in the agents' logs", len(texts)-maxLines))
	}
	return lines
}

// collectFindings adds the agents' problems and warnings to the report, plus any conflicts between their requests.
func (r *round) collectFindings() {
	problems, warnings := findings{}, findings{}
	largestMTU, hostnames := 0, map[netip.Addr]map[string]bool{}
	valid := slices.DeleteFunc(slices.Clone(r.entries), func(e entry) bool { return e.invalid != nil })
	for _, e := range valid {
		largestMTU = max(largestMTU, e.MTU)
		if hostnames[e.Endpoint.Addr()] == nil {
			hostnames[e.Endpoint.Addr()] = map[string]bool{}
		}
		hostnames[e.Endpoint.Addr()][e.Hostname] = true
	}
	for _, e := range r.entries {
		problems.add(e.name(), r.leases[e.agentID].Refusal)
	}
	for _, e := range valid {
		problems.add(e.name(), e.Problems...)
		warnings.add(e.name(), e.Warnings...)
		if len(hostnames[e.Endpoint.Addr()]) > 1 {
			problems.add(e.name(), fmt.Sprintf("different machines have the address %s: set endpoint in their plugin cluster", e.Endpoint.Addr()))
		}
		if 0 < e.MTU && e.MTU < largestMTU {
			warnings.add(e.name(), fmt.Sprintf("containers have an MTU of %d, and up to %d on other agents. TCP adapts, but large UDP packets can get lost: "+
				"set mtu = %[1]d in the plugin cluster of all agents", e.MTU, largestMTU))
		}
	}
	r.report.Problems = append(r.report.Problems, problems.lines()...)
	r.report.Warnings = warnings.lines()
	if r.pool.free <= len(r.pool.used)/10 {
		r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("agents have over 90%% of the range %s: set a larger range that contains it", r.pool.addresses))
	}
}

func (r *round) problem(format string, args ...any) {
	r.report.Problems = append(r.report.Problems, fmt.Sprintf(format, args...))
}

// newProblems returns the problems that the previous report didn't have.
func (r *round) newProblems() []string {
	var previous clusternet.Report
	_ = json.Unmarshal(r.get(clusternet.ReportName).Data, &previous)
	return slices.DeleteFunc(slices.Clone(r.report.Problems), func(p string) bool { return slices.Contains(previous.Problems, p) })
}

func (e entry) name() string { return printable(cmp.Or(e.Hostname, e.agentID)) }

func someOf(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}

// printable makes an agent's text safe for an operator's terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, fmt.Sprintf("%.500s", text))
}
