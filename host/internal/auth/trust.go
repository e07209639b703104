package auth

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// With returns a copy of the task with another trust level.
func (t *Task) With(trust containerizer.Trust) *Task {
	other := *t
	other.Trust = trust
	return &other
}

// Allowed returns the trust levels at which a task may run. The caller passes the levels that it asked the authorizer
// about, and one decision for each level. If no level is allowed, Allowed also returns the reason.
func Allowed(asked runas.Trusts, info *mesos.TaskInfo, decisions []authorizer.Decision) (allowed runas.Trusts, reason string) {
	allowed = asked
	for trust := range asked.All {
		d := decisions[0]
		if decisions = decisions[1:]; d.Allowed {
			continue
		}
		allowed = allowed.Without(trust, info)
		switch {
		case reason == "":
			reason = d.Reason
		case trust != containerizer.InNamespace || d.Reason == "":
		case !slices.ContainsFunc(strings.Split(d.Reason, "; "), func(part string) bool { return !strings.Contains(reason, part) }):
			reason = d.Reason // keep only the reasons that still apply in a user namespace
		default:
			reason += ". In a user namespace: " + d.Reason
		}
	}
	return allowed, reason
}
