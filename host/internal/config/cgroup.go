package config

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
)

// Cgroup is a plugin's cgroup block: limits for the plugin and all processes that it starts. Zero means no limit.
type Cgroup struct {
	// CPUs is the limit on CPU time, as in 0.5. By default, there is none.
	CPUs float64
	// Memory is the limit on memory, without swap. By default, there is none. A plugin that needs more is killed and restarted; `mezzo
	// plugin list` and the log say so.
	Memory int64
	// PIDs is the limit on processes and threads. By default, there is none. A plugin in Go needs at least ten, and more under load.
	PIDs int
}

// Bounds of the values. The kernel doesn't support less CPU time than leastCPUs.
const (
	leastCPUs, mostCPUs = 0.01, 10_000
	mostPIDs            = 4_194_304
)

func (c *Cgroup) fields() []field {
	return []field{
		{name: "cpus", to: &c.CPUs, set: c.setCPUs},
		size("memory", &c.Memory),
		count("pids", &c.PIDs, 1).and(func() error {
			if c.PIDs > mostPIDs {
				return fmt.Errorf("%d is more than %d", c.PIDs, mostPIDs)
			}
			return nil
		}),
	}
}

func (c *Cgroup) setCPUs(v cty.Value) error {
	if v.Type() != cty.Number {
		return fmt.Errorf("must be a number of CPUs, such as 0.5, not %s", v.Type().FriendlyName())
	}
	if c.CPUs, _ = v.AsBigFloat().Float64(); c.CPUs < leastCPUs || c.CPUs > mostCPUs {
		return fmt.Errorf("%s is not between %v and %v", figure(v.AsBigFloat()), leastCPUs, mostCPUs)
	}
	return nil
}

// cgroup reads the cgroup block. An empty block creates a cgroup without limits.
func (p *Plugin) cgroup(block *hcl.Block, eval *hcl.EvalContext) hcl.Diagnostics {
	p.Cgroup = &Cgroup{}
	_, diags := decode(block.Body, eval, p.Cgroup.fields())
	return diags
}
