package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
)

const (
	restartAgent = "systemctl restart mezzo-agent    # tasks keep running"
	lockAgent    = "mezzo plugin lock /etc/mezzo/agent.hcl && " + restartAgent
)

// protection is a security setting or plugin that `mezzo cluster init` and `mezzo cluster join` turn on for an agent.
type protection struct {
	lacks func(Daemon) bool
	// effect describes what tasks can do if the protection is off.
	effect string
	// change says what to write into the agent's file, and fix is the command that applies the change.
	change, fix string
}

// agentSetting returns a protection that is enabled by a line in the agent block.
func agentSetting(line, effect string) protection {
	name, _, _ := strings.Cut(line, " ")
	return protection{
		lacks:  func(d Daemon) bool { return slices.Contains([]string{"", "false", "0"}, d.Flags[name]) },
		effect: effect, change: "add to the block agent: " + line, fix: restartAgent,
	}
}

// isolator returns a protection that is enabled by adding an isolator plugin.
func isolator(name, effect string, lines ...string) protection {
	block := fmt.Sprintf("plugin \"isolator\" %q {\n  config {\n    %s\n  }\n}", name, strings.Join(lines, "\n    "))
	return protection{
		lacks:  func(d Daemon) bool { return d.plugin("isolator", name) == nil },
		effect: effect, change: "add:\n" + block, fix: lockAgent,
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
		effect: effect, change: fmt.Sprintf("add to the block config of plugin %q %q: %s", kind, name, line), fix: lockAgent,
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
			change: `add plugin "isolator" "cluster", as docs/networks.md describes`, fix: lockAgent,
		},
		pluginSetting("isolator", "cluster", "blocked_ranges = "+network.MetadataRanges, "tasks can reach a cloud's metadata service"),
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
		if names := namesOf(contained, p.lacks); len(names) > 0 {
			found = append(found, failure(p.fix, "on %s: %s\nIn /etc/mezzo/agent.hcl, %s", list(names), p.effect, p.change))
		}
	}
	return orOK(found, "all agents have the protections of a new machine")
}
