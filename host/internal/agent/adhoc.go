package agent

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// SpecOf checks and converts a container that a client launches through the API, described as a task. The caller adds whose it is
// and where it runs.
func SpecOf(ti *mesos.TaskInfo, nested bool) (containerizer.Spec, error) {
	c := ti.GetContainer()
	if c != nil && c.GetType() != mesos.ContainerInfo_MESOS {
		return containerizer.Spec{}, errors.New("the container's type must be MESOS")
	}
	resources, badResources := wire.FromMesos(ti.GetResources())
	_, badLimits := wire.LimitsFromMesos(ti.GetLimits())
	if err := cmp.Or(badResources, badLimits, unsupported(ti), refuseDisks(ti.GetResources()), checkNetworks(c, resources)); err != nil {
		return containerizer.Spec{}, err
	}
	s := askedFor(ti)
	s.Resources, s.ShareCgroups = resources.Unallocate(), nested && c.GetLinuxInfo().GetShareCgroups()
	switch {
	case s.Command.Value == "" && s.Image == nil:
		return s, errors.New("there is no command, and no image that has one")
	case !s.ShareCgroups && (resources.Amount("cpus") == 0 || resources.Amount("mem") == 0):
		return s, errors.New("a container with cgroups of its own needs the resources cpus and mem")
	case s.ShareCgroups && len(s.Limits) > 0:
		return s, errors.New("limits need linux_info.share_cgroups to be false")
	case nested:
		return s, nil
	case !resources.Unreserved().NonRevocable().Equal(resources):
		return s, errors.New("the resources of a standalone container can't be reserved or revocable")
	}
	return s, refuseParent(c)
}

// refuseDisks keeps clients away from persistent volumes: no master has offered them any.
func refuseDisks(all []*mesos.Resource) error {
	if slices.ContainsFunc(all, func(r *mesos.Resource) bool { return r.GetDisk() != nil }) {
		return errors.New("only tasks and executors can have persistent volumes: a disk resource asks for one")
	}
	return nil
}
