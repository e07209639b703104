package scheduler

import (
	"fmt"
	"maps"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// checkExposures returns an error if a job exposes a port to a team that doesn't exist.
func (t *Team) checkExposures(specs []job.Spec) error {
	for n := range specs {
		for _, name := range specs[n].Task.ExposedTo() {
			if _, found := t.principalOf(name); !found {
				return fmt.Errorf("%w: job %s exposes a port to the team %.80q, which doesn't exist; check expose.teams",
					job.ErrInvalid, specs[n].Name, name)
			}
		}
	}
	return nil
}

// principalOf returns the principal that identifies a team on the network. The team argument is an entry of Exposure.Teams.
func (t *Team) principalOf(team string) (principal string, found bool) {
	switch {
	case team == job.AllTeams:
		return clusternet.Everybody, true
	case t.PrincipalOf == nil:
		return "", false
	}
	return t.PrincipalOf(team)
}

// withExposures adds the label that tells the "cluster" network which of a task's ports other teams may reach.
func (t *Team) withExposures(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	exposures := t.exposures(l)
	for _, network := range info.GetContainer().GetNetworkInfos() {
		if network.GetName() == clusternet.Name && len(exposures) > 0 {
			label := &mesos.Label{Key: new(clusternet.ExposeLabel), Value: new(netlabel.FormatExposures(exposures))}
			network.Labels = &mesos.Labels{Labels: append(network.GetLabels().GetLabels(), label)}
		}
	}
	return info
}

// exposures returns a task's exposed ports. It omits teams that have no principal, or were removed after the job was submitted.
func (t *Team) exposures(l placement.Launch) (all []clusternet.Exposure) {
	task := &l.Version.Spec.Task
	for _, e := range task.Expose {
		port := task.RoutedPort(e.Port, &l.Instance)
		for _, team := range e.Teams {
			principal, _ := t.principalOf(team)
			if principal == "" {
				continue
			}
			for protocol := range strings.SplitSeq(e.Protocol, ",") {
				all = append(all, clusternet.Exposure{Port: port, Protocol: protocol, Principal: principal})
			}
		}
	}
	return all
}

// ownNetworkLabels returns the labels that a job sets on a network. It drops reserved labels, because a job stored by
// an earlier release may have reserved labels that no policy approved.
func (t task) ownNetworkLabels(network string) map[string]string {
	labels := maps.Clone(t.NetworkLabels[network])
	maps.DeleteFunc(labels, func(key, _ string) bool { return job.IsReservedNetworkLabel(key) })
	return labels
}
