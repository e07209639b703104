package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

const (
	lockAgent    = "mezzo plugin lock /etc/mezzo/agent.hcl && systemctl restart mezzo-agent    # tasks keep running"
	adoptCluster = "mezzo cluster adopt"
	applyCluster = "mezzo cluster export >cluster.hcl; $EDITOR cluster.hcl; mezzo cluster apply cluster.hcl"
)

// Source says where a daemon's settings come from.
type Source int

const (
	// OwnFile means that the daemon was set up by hand, and has only its own file.
	OwnFile Source = iota
	// LongFile means that the daemon is from init or join, and that the cluster has no file yet.
	LongFile
	// ClusterFile means that the daemon has the release's defaults and the cluster's file, too.
	ClusterFile
)

// SourceOf returns the source of a daemon's settings from its report, which may be nil.
func SourceOf(report *replica.SettingsReport) Source {
	switch {
	case report == nil:
		return OwnFile
	case report.Revision == 0:
		return LongFile
	default:
		return ClusterFile
	}
}

// protection is a security setting or plugin that the release's defaults turn on for an agent.
type protection struct {
	lacks func(Daemon) bool
	// effect describes what tasks can do if the protection is off.
	effect string
	// change says what to write into a configuration.
	change string
}

// agentSetting returns a protection that is enabled by a line in the agent block.
func agentSetting(line, effect string) protection {
	name, _, _ := strings.Cut(line, " ")
	return protection{
		lacks:  func(d Daemon) bool { return slices.Contains([]string{"", "false", "0"}, d.Flags[name]) },
		effect: effect, change: "add to the block agent: " + line,
	}
}

// isolator returns a protection that is enabled by adding an isolator plugin.
func isolator(name, effect string, lines ...string) protection {
	block := fmt.Sprintf("plugin \"isolator\" %q {\n  config {\n    %s\n  }\n}", name, strings.Join(lines, "\n    "))
	return protection{
		lacks:  func(d Daemon) bool { return d.plugin("isolator", name) == nil },
		effect: effect, change: "add:\n" + block,
	}
}

// pluginSetting returns a protection that is enabled by a line in a plugin's config block. Agents without the plugin don't need it.
func pluginSetting(kind, name, line, effect string) protection {
	setting, _, _ := strings.Cut(line, " ")
	return protection{
		lacks: func(d Daemon) bool {
			p := d.plugin(kind, name)
			return p != nil && !slices.Contains(p.Settings, setting)
		},
		effect: effect, change: fmt.Sprintf("add to the block config of plugin %q %q: %s", kind, name, line),
	}
}

func protections() []protection {
	const limitSwap, keepFree = "limit_swap = true", `keep_free = "4GiB"`
	return []protection{
		agentSetting("private_files = true", "tasks without an image can read and change each other's files, as in /tmp"),
		agentSetting("seccomp_without_image = true", "tasks without an image have no seccomp profile"),
		agentSetting("fetcher_isolation = true", "a task's downloads can reach other teams' ports, and the machine's files"),
		agentSetting(`max_output_size = "50MiB"`, "a task's output can fill the disk"),
		isolator("cgroups", "tasks have no limits on CPUs, memory and processes", limitSwap),
		pluginSetting("isolator", "cgroups", limitSwap, "a task can get around its memory limit by swapping"),
		isolator("disk", "tasks have no limit on disk space", `method = "auto"`, "exempt_partial_groups = true", keepFree),
		pluginSetting("isolator", "disk", keepFree, "tasks can fill the disk"),
		pluginSetting("volume", "local", "team_share = 0.8", "one team's volumes can fill the disk"),
		{
			lacks:  func(d Daemon) bool { return d.plugin("isolator", "cluster") == nil },
			effect: `tasks can't have the network "cluster", which keeps teams' traffic apart`,
			change: `add plugin "isolator" "cluster", as docs/networks.md describes`,
		},
		pluginSetting("isolator", "cluster", "blocked_ranges = "+clusterfile.MetadataRanges, "tasks can reach a cloud's metadata service"),
		pluginSetting("isolator", "cluster", "reserved_ports = [5050, 5051, 5052, 5053, 5054, 5055, 5056, 5057]", "a task can get a daemon's port"),
	}
}

func checkAgents(agents []Daemon) (found []Finding) {
	var contained []Daemon
	var plain []string
	for _, a := range agents {
		switch {
		case a.Err != nil:
			found = append(found, failure("mezzo status", "the settings of %s are unknown: %v", a.Name, a.Err))
		case a.plugin("isolator", "linux") == nil:
			plain = append(plain, a.Name)
		default:
			contained = append(contained, a)
		}
	}
	if len(plain) > 0 {
		const problem = "on %s: tasks don't run in Linux containers, so they aren't apart\n" +
			`Run each Linux agent as root, without launcher = "posix". Reserve a Windows agent for one team (see docs/windows.md).`
		found = append(found, failure("", problem, list(plain)))
	}
	for _, p := range protections() {
		found = append(found, p.check(contained)...)
	}
	return orOK(found, "all agents have the protections of a new machine")
}

// check returns a finding for the agents that lack the protection. The advice depends on where each agent's settings come from.
func (p protection) check(agents []Daemon) (found []Finding) {
	for _, advice := range []struct {
		source    Source
		text, fix string
	}{
		{LongFile, "This release's defaults prevent that, unless a machine's own file turns them off.", adoptCluster},
		{ClusterFile, "In the cluster's file, " + p.change +
			"\nA machine's own file wins; there, `mezzo config show /etc/mezzo/agent.hcl` says what turns it off.", applyCluster},
		{OwnFile, "In /etc/mezzo/agent.hcl, " + p.change, lockAgent},
	} {
		if names := namesOf(agents, func(d Daemon) bool { return d.Source == advice.source && p.lacks(d) }); len(names) > 0 {
			found = append(found, failure(advice.fix, "on %s: %s\n%s", list(names), p.effect, advice.text))
		}
	}
	return found
}
