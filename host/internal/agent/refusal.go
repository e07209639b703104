package agent

import (
	"cmp"
	"log/slog"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Refusal says why the machine can't launch any task. It's zero if the machine can.
type Refusal struct {
	Cause RefusalCause
	// Reason is for people. It names the folder or the plugin.
	Reason string
}

// RefusalCause is the kind of a Refusal. Metrics use it as a label.
type RefusalCause string

// The causes of refusals.
const (
	DiskFull       RefusalCause = "disk_full"
	DiskUnwritable RefusalCause = "disk_unwritable"
	PluginDown     RefusalCause = "plugin_down"
)

// refusalChanged records whether the machine can launch tasks. Running tasks continue either way.
func (a *Agent) refusalChanged(r Refusal) {
	switch {
	case r == a.unfit:
		return
	case r.Reason == "":
		a.log(slog.LevelInfo, "accepting new tasks again")
	default:
		a.log(slog.LevelError, "refusing new tasks", slog.String("reason", r.Reason))
	}
	a.unfit = r
	a.sendRefusal()
}

// sendRefusal tells the master whether the agent refuses tasks, and why. It sends nothing if the master already knows.
func (a *Agent) sendRefusal() {
	if !a.link.registered || a.link.refusal == a.refusalForMaster() {
		return
	}
	a.link.refusal = a.refusalForMaster()
	changed := &linkv1.RefusalChanged{Reason: a.link.refusal}
	a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_RefusalChanged{RefusalChanged: changed}})
}

// refusalForMaster returns why the agent must not be offered. Messages require valid UTF-8, which a path in the reason may not be.
func (a *Agent) refusalForMaster() string {
	return strings.ToValidUTF8(cmp.Or(a.unfit.Reason, a.holdReason, a.portClash()), "?")
}

const portClashReason = "running tasks use ports that its resources now give to another role; it takes new tasks once those have ended"

// portClash returns portClashReason if ports that are in use count as free, because their static reservation has changed in a restart.
func (a *Agent) portClash() string {
	a.recount()
	ports := a.used.Filter(func(r resource.Resource) bool { return r.Kind != resource.KindScalar })
	if ports.Flatten().Intersect(a.free.Flatten()).IsEmpty() {
		return ""
	}
	return portClashReason
}

// refusedStatus returns the status of a task that fails because of the agent.
func refusedStatus(why string) *mesos.TaskStatus { return launchFailed(containerizer.Refuses + why) }
