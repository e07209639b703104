//go:build linux

package cgroups

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// Config is the plugin's config block.
type Config struct {
	Root                    string        `config:"root" default:"mezzo" doc:"Parent cgroup of all agents on this machine. Each agent has its own cgroup in it."`
	Hierarchy               string        `config:"hierarchy" default:"/sys/fs/cgroup" doc:"Where cgroups are mounted: the hierarchy of version 2, or the folder with a hierarchy for each controller of version 1."`
	EnableCFS               bool          `config:"enable_cfs" default:"false" doc:"Limit every task to its cpus, not only tasks that set a limit."`
	LimitSwap               bool          `config:"limit_swap" default:"false" doc:"Count swap against the memory limit. Version 2 has no limit for both together, so there containers with a memory limit get no swap."`
	LimitDevices            bool          `config:"limit_devices" default:"true" doc:"Let containers use only harmless devices such as /dev/null, and those that other plugins give them."`
	PidsLimit               int           `config:"pids_limit" default:"0" min:"0" max:"4194304" doc:"Maximum number of processes and threads in a container. 0 gives each container the same share of the machine's maximum as of its memory limit, but at least 4096."`
	StrictPids              bool          `config:"strict_pids" default:"false" doc:"Keep tenants from using up process IDs: a container's share follows its memory request and can be as low as 128, all containers together get a quarter of kernel.pid_max, and a principal that is far over its share loses tasks even while it's alone."`
	StrictTCPBuffers        bool          `config:"strict_tcp_buffers" default:"false" doc:"With version 1, limit a container's TCP buffers to a sixteenth of its memory request, but at least 16 MiB, so that it can't easily stall the connections of others. Otherwise, they can be as large as its memory limit."`
	Controllers             []string      `config:"controllers" doc:"More controllers in which every container gets a cgroup: blkio, cpuset, hugetlb, net_cls, net_prio, perf_event, or all for those that the machine has. Each one makes launches a little slower."`
	NetClsMajor             string        `config:"net_cls_major" default:"aaaa" doc:"With the controller net_cls, each container has a traffic class of its own. This is the major number of all of them, hexadecimal as in tc. Agents on the same machine need different ones."`
	PerfEvents              []string      `config:"perf_events" doc:"With the controller perf_event: the events to count for each container, by their names in perf, such as cycles or context-switches."`
	PerfInterval            time.Duration `config:"perf_interval" default:"1m" min:"1s" doc:"How often to count perf_events."`
	PerfDuration            time.Duration `config:"perf_duration" default:"10s" min:"100ms" doc:"How long to count them each time."`
	RevocableCPULowPriority bool          `config:"revocable_cpu_low_priority" default:"true" doc:"Give tasks with revocable cpus a hundredth of the normal CPU weight."`
}

// controllers are the ones that every container needs.
var controllers = []string{"cpu", "memory", "pids"}

// open returns the hierarchy, or an error if the configuration is wrong or a controller is missing.
func open(c Config) (hierarchy, error) {
	if !filepath.IsAbs(c.Hierarchy) {
		return nil, sdk.ConfigError(fmt.Errorf("%q is not an absolute path", c.Hierarchy), "hierarchy")
	}
	if c.Root == "" || !filepath.IsLocal(c.Root) || filepath.Clean(c.Root) != c.Root || c.Root == "." {
		return nil, sdk.ConfigError(fmt.Errorf("%q is not the name of a cgroup below the hierarchy", c.Root), "root")
	}
	unified, err := isUnified(c.Hierarchy)
	if err != nil {
		return nil, sdk.ConfigError(err, "hierarchy")
	}
	if unified {
		return openUnified(c)
	}
	return openSeparate(c)
}

// isUnified reports whether a folder is a hierarchy of version 2.
func isUnified(folder string) (bool, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(folder, &fs); err != nil {
		return false, fmt.Errorf("look for cgroups at %s: %w", folder, err)
	}
	return fs.Type == unix.CGROUP2_SUPER_MAGIC, nil
}

// openUnified opens a hierarchy of version 2.
func openUnified(c Config) (hierarchy, error) {
	b, err := os.ReadFile(filepath.Join(c.Hierarchy, "cgroup.controllers"))
	if err != nil {
		return nil, sdk.ConfigError(err, "hierarchy")
	}
	have := strings.Fields(string(b))
	if missing := lacking(have, controllers); len(missing) > 0 {
		return nil, sdk.ConfigError(fmt.Errorf("the hierarchy at %s (version 2) lacks the controllers %s: it has %q. "+
			"Version 1 may be using them, or the kernel's command line may disable them",
			c.Hierarchy, strings.Join(missing, ", "), strings.Join(have, " ")), "hierarchy")
	}
	if c.LimitDevices { // find out now whether the kernel supports it
		program, err := loadProgram(compile(usualDevices))
		if err != nil {
			return nil, sdk.ConfigError(err, "limit_devices")
		}
		defer program.Close()
	}
	more, err := c.more(func(name string) bool { return name == "perf_event" || slices.Contains(have, onV2(name)) })
	if err != nil {
		return nil, err
	}
	return newUnified(c, more)
}

// onV2 returns the name that a controller has in version 2.
func onV2(name string) string {
	if name == "blkio" {
		return "io"
	}
	return name
}

// moreControllers are those that every container can have besides the ones it needs.
var moreControllers = []string{"blkio", "cpuset", "hugetlb", "net_cls", "net_prio", "perf_event"}

// more returns the controllers that the operator asks for. has reports whether the machine has one.
func (c Config) more(has func(name string) bool) ([]string, error) {
	var out []string
	all := slices.Contains(c.Controllers, "all")
	for _, name := range c.Controllers {
		switch {
		case name == "all" || slices.Contains(out, name):
		case !slices.Contains(moreControllers, name):
			return nil, sdk.ConfigError(fmt.Errorf("%q is not one of all, %s", name, strings.Join(moreControllers, ", ")), "controllers")
		case !has(name):
			return nil, sdk.ConfigError(fmt.Errorf("this machine has no controller %s at %s. Mount it, or remove it here", name, c.Hierarchy), "controllers")
		default:
			out = append(out, name)
		}
	}
	if all {
		out = slices.DeleteFunc(slices.Clone(moreControllers), func(name string) bool { return !has(name) })
	}
	return out, nil
}

// openSeparate opens the hierarchies of version 1.
func openSeparate(c Config) (hierarchy, error) {
	var have []string
	wanted := append([]string{"cpuacct"}, controllers...)
	if c.LimitDevices {
		wanted = append(wanted, "devices")
	}
	for _, name := range wanted {
		if hasController(c.Hierarchy, name) {
			have = append(have, name)
		}
	}
	if missing := lacking(have, wanted); len(missing) > 0 {
		return nil, sdk.ConfigError(fmt.Errorf("found neither cgroups of version 2 at %s nor the controllers %s of version 1 below it",
			c.Hierarchy, strings.Join(missing, ", ")), "hierarchy")
	}
	more, err := c.more(func(name string) bool { return hasController(c.Hierarchy, name) })
	if err != nil {
		return nil, err
	}
	return newSeparate(c, append(wanted, more...))
}

func lacking(have, wanted []string) []string {
	var out []string
	for _, w := range wanted {
		found := false
		for _, h := range have {
			found = found || h == w
		}
		if !found {
			out = append(out, w)
		}
	}
	return out
}
