package sim

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// sum adds valid resources of one machine.
func sum(all resource.Resources, more ...resource.Resource) resource.Resources {
	all, err := resource.New(slices.AppendSeq(more, all.All())...)
	if err != nil {
		panic("sim: add resources: " + err.Error())
	}
	return all
}

// plain returns what resources take of a machine, except for shared volumes.
func plain(all resource.Resources) resource.Resources {
	parts := slices.Collect(all.NonShared().Unallocate().Flatten().All())
	for i, r := range parts {
		parts[i] = conversion.Space(r)
	}
	return sum(resource.Resources{}, parts...)
}

func onWire(r resource.Resource) []*mesos.Resource {
	return wire.ToMesos(sum(resource.Resources{}, r), wire.Format{RefinedReservations: true})
}

func isSpace(r resource.Resource) bool  { return r.Name == "disk" && r.Disk == nil }
func isVolume(r resource.Resource) bool { return r.IsPersistentVolume() }

// pick returns one of the resources that match.
func (s *client) pick(left resource.Resources, match func(resource.Resource) bool) (resource.Resource, bool) {
	all := slices.Collect(left.Filter(match).All())
	if len(all) == 0 {
		return resource.Resource{}, false
	}
	return all[s.w.rng.IntN(len(all))], true
}

// withVolume sometimes adds a volume to what a task needs.
func (s *client) withVolume(need, left resource.Resources) resource.Resources {
	if v, ok := s.pick(left, isVolume); ok && s.w.chance(0.5) {
		return sum(need, v)
	}
	return need
}

func (s *client) createVolume(left resource.Resources, _ string) *mesos.Offer_Operation {
	v, ok := s.pick(left.Reserved(), isSpace)
	if !ok || s.w.chance(0.5) {
		return nil
	}
	id := s.w.id("v")
	v.Scalar, v.Shared = min(v.Scalar, 8000), s.has(mesos.FrameworkInfo_Capability_SHARED_RESOURCES) && s.w.chance(0.5)
	v.Disk = &resource.Disk{
		Persistence: &resource.Persistence{ID: id, Principal: s.principal, HasPrincipal: s.principal != ""}, Volume: &resource.Volume{ContainerPath: id},
	}
	return &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: onWire(v)}}
}

// changeVolume destroys or resizes a volume. A shared one may be in use.
func (s *client) changeVolume(left resource.Resources, _ string) *mesos.Offer_Operation {
	v, ok := s.pick(left, isVolume)
	more := conversion.Space(v)
	more.Scalar = 1000
	switch {
	case !ok || s.w.chance(0.4):
		return nil
	case v.Shared || v.Scalar <= more.Scalar || s.w.chance(0.3):
		return &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: onWire(v)}}
	case left.Contains(sum(resource.Resources{}, more)) && s.w.chance(0.6):
		return &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_GROW_VOLUME.Enum(), GrowVolume: &mesos.Offer_Operation_GrowVolume{Volume: onWire(v)[0], Addition: onWire(more)[0]},
		}
	}
	return &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_SHRINK_VOLUME.Enum(), ShrinkVolume: &mesos.Offer_Operation_ShrinkVolume{Volume: onWire(v)[0], Subtract: onWire(more)[0].GetScalar()},
	}
}

// uses reports whether the container of a task has a volume.
func (m *machine) uses(volume string) bool {
	return slices.ContainsFunc(m.containers, func(c *container) bool {
		return c.live() && c.spec.Task != "" && volumeIDs(c.spec.Resources)[volume]
	})
}

func volumeIDs(all resource.Resources) map[string]bool {
	ids := map[string]bool{}
	for v := range all.PersistentVolumes().All() {
		ids[v.Disk.Persistence.ID] = true
	}
	return ids
}

// checkVolumes checks that a new container's volumes have their data, and that it's alone with those that aren't shared.
func (m *machine) checkVolumes(spec containerizer.Spec) {
	for v := range spec.Resources.PersistentVolumes().All() {
		switch id := v.Disk.Persistence.ID; {
		case !m.disk.volumes[id]:
			m.w.violate("container %s gets volume %s, whose data isn't on %s", spec.ID, id, m.name)
		case !v.Shared && m.uses(id):
			m.w.violate("container %s gets volume %s, which another one has", spec.ID, id)
		}
	}
}

// changeFolders makes and deletes the folders of volumes. The agent must remember exactly those that have one.
func (m *machine) changeFolders(changes []persistent.Change) {
	for _, c := range changes {
		id := filepath.Base(c.Path)
		if m.uses(id) || m.disk.volumes[id] != (c.Destroyed || c.Grown) {
			m.w.violate("%s creates or deletes volume %s twice, or while a task uses it", m.name, id)
		}
		if m.disk.volumes[id] = true; c.Destroyed {
			delete(m.disk.volumes, id)
		}
	}
	if stored := volumeIDs(m.disk.reservedResources()); !maps.Equal(stored, m.disk.volumes) {
		m.w.violate("%s remembers the volumes %v, but has the data of %v", m.name, stored, m.disk.volumes)
	}
}
