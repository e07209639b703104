package agent

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// readFacts reads the fields of a TaskInfo that the agent needs. If the agent can't run the task, the error says why,
// and the result contains what could be read.
func readFacts(ti *mesos.TaskInfo) (facts, error) {
	f := facts{name: ti.GetName(), killGrace: -1, completion: -1}
	if g := ti.GetKillPolicy().GetGracePeriod(); g != nil {
		f.killGrace = max(time.Duration(g.GetNanoseconds()), 0)
	}
	if c := ti.GetMaxCompletionTime(); c != nil {
		const longest = 100 * 365 * 24 * time.Hour // a deadline that overflows would be in the past
		f.completion = min(max(time.Duration(c.GetNanoseconds()), 0), longest)
	}
	res, err := wire.FromMesos(ti.GetResources())
	if err != nil {
		return f, err
	}
	f.resources = res
	if err := conversion.CheckUse(res); err != nil {
		return f, err
	}
	if _, err := wire.LimitsFromMesos(ti.GetLimits()); err != nil {
		return f, err
	}
	if e := ti.GetExecutor(); e != nil {
		f.limits, f.ownCgroups = limits(ti), !ti.GetContainer().GetLinuxInfo().GetShareCgroups()
		if e.GetType() != mesos.ExecutorInfo_DEFAULT {
			return f, nil // the rest is up to the executor
		}
	} else if err := refuseParent(ti.GetContainer()); err != nil {
		return f, err
	}
	if err := unsupported(ti); err != nil {
		return f, err
	}
	if f.checks, err = readChecks(ti); err != nil {
		return f, err
	}
	f.checkDetails = labeled(ti, checkDetailsLabel, "true")
	f.checkQuiet = labeled(ti, checkQuietLabel, "true")
	f.survivesOOM = labeled(ti, jobproto.SurviveOOMLabel, "true")
	f.imageCheck = readImageCheckOptions(ti)
	f.networks = ti.GetContainer().GetNetworkInfos()
	return f, checkNetworks(ti.GetContainer(), f.resources)
}

// role returns the role that the task's resources are allocated to.
func (f *facts) role() string {
	for r := range f.resources.All() {
		return r.Role
	}
	return ""
}

// unsupported returns an error for the first feature that a task asks for and this agent doesn't have. Running the task
// without it would be worse than not running it.
func unsupported(ti *mesos.TaskInfo) error {
	c := ti.GetContainer()
	if ti.GetCommand() == nil {
		return errors.New("the task has no command")
	}
	if _, err := linux(c.GetLinuxInfo()); err != nil {
		return err
	}
	if err := checkImage(c); err != nil {
		return err
	}
	return checkVolumes(c.GetVolumes())
}

// CheckDefaultContainer returns an error if no task could run in a container.
func CheckDefaultContainer(c *mesos.ContainerInfo) error {
	if err := unsupported(&mesos.TaskInfo{Command: &mesos.CommandInfo{}, Container: c}); err != nil {
		return err
	}
	return cmp.Or(refuseParent(c), checkNetworks(c, resource.Resources{}))
}

// commandExecutorName returns the name that Mesos gives to the executor of a command task. The command is cut to 15
// characters.
func commandExecutorName(ti *mesos.TaskInfo) string {
	name := "Command Executor (Task: " + ti.GetTaskId().GetValue() + ") "
	c := ti.GetCommand()
	switch {
	case c == nil, c.Value == nil && c.GetShell():
		return name + "(Command: NO COMMAND)"
	case c.Value == nil:
		return name + "(Command: NO EXECUTABLE)"
	case c.GetShell():
		return name + "(Command: sh -c '" + abridge(c.GetValue()) + "')"
	}
	return name + "(Command: [" + abridge(c.GetValue()+", "+strings.Join(c.GetArguments(), ", ")) + "])"
}

func abridge(s string) string {
	const limit, dots = 15, "..."
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit-len(dots)], "") + dots
}

// commandExecutorResources returns what Mesos's command executor uses for itself. Readers see it, but nothing is charged for
// it.
func commandExecutorResources(role string) resource.Resources {
	r, err := resource.New(
		resource.Resource{Name: "cpus", Scalar: 100},
		resource.Resource{Name: "mem", Scalar: 32_000},
	)
	if err != nil {
		panic("agent: " + err.Error()) // the constants above are invalid: a bug
	}
	return r.Allocate(role)
}
