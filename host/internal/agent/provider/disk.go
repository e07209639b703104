package provider

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
	"github.com/mezzo-cluster/mezzo/sdk"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Disks is a volume plugin that supplies disks. They stay mounted while no container uses them, also if the agent restarts.
type Disks interface {
	volume.Provisioner
	Mount(ctx context.Context, r volume.MountRequest) (path string, err error)
	Unmount(ctx context.Context, volume string) error
}

// patience is how long a launch or a refresh waits for the plugin.
const patience = 30 * time.Second

// raw returns new storage of the provider, in whole megabytes.
func (s *storage) raw(profile string, d volume.Disk) resource.Resource {
	r, _ := defaults(s.Info)                                       // it was checked
	r.Scalar = resource.Scalar(min(d.SizeBytes>>20, 1<<36) * 1000) //nolint:gosec // 64 PB at most: some drivers claim to have no limit
	r.Disk = &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskRaw, Vendor: driverOf(s.Info), Profile: profile, ID: d.ID}}
	for _, key := range slices.Sorted(maps.Keys(d.Metadata)) {
		r.Disk.Source.Metadata = append(r.Disk.Source.Metadata, resource.Label{Key: key, Value: d.Metadata[key], HasValue: true})
	}
	return r
}

func diskOf(r resource.Resource) volume.Disk {
	d := volume.Disk{ID: r.Disk.Source.ID, SizeBytes: uint64(math.Ceil(r.Scalar.Float() * (1 << 20))), Metadata: map[string]string{}}
	for _, l := range r.Disk.Source.Metadata {
		d.Metadata[l.Key] = l.Value
	}
	return d
}

func (s *storage) list(ctx context.Context) (volume.Storage, error) {
	return s.disks.ListStorage(ctx, volume.ListStorageRequest{Driver: driverOf(s.Info), Provider: s.id()})
}

// checkOffered returns an error for an existing disk that the plugin no longer offers. Such a disk stays in the total while it's reserved, but
// it may be somebody else's.
func (s *storage) checkOffered(ctx context.Context, r resource.Resource) error {
	id := r.Disk.Source.ID
	if r.DiskType() != resource.DiskRaw || id == "" {
		return nil
	}
	found, err := s.list(ctx)
	if err == nil && !slices.ContainsFunc(found.Disks, func(d volume.Disk) bool { return d.ID == id }) {
		err = sdk.Errorf(sdk.FailedPrecondition, "the provider no longer offers the disk %q: unreserve it", id)
	}
	return err
}

// refresh starts a worker that asks the driver for its disks. The answer is useless if the driver creates or deletes disks in the meantime,
// because it could list a disk that is being created for somebody.
func (s *storage) refresh(ctx context.Context) {
	if s.workers.listing || len(s.state.Running) > 0 {
		return
	}
	s.workers.listing, s.workers.stale = true, false
	s.background(ctx, "", func() func() error {
		ctx, stop := context.WithTimeout(ctx, patience)
		defer stop()
		found, err := s.list(ctx)
		return func() error { return s.listed(found, err) }
	})
}

// listed reports changes in the driver's list of disks. Disks that frameworks have reserved or created are always kept.
func (s *storage) listed(found volume.Storage, err error) error {
	if s.workers.listing = false; s.workers.stale {
		return nil
	}
	total := s.total
	if err == nil {
		total, err = s.merge(found)
	}
	if err != nil {
		s.m.Log.Warn("storage not listed; offering what is known", "name", s.Info.GetName(), "error", err)
		return nil
	}
	if total.Equal(s.total) {
		return nil
	}
	s.total = total
	if err := s.save(); err != nil {
		return err
	}
	return s.report()
}

func (s *storage) merge(found volume.Storage) (resource.Resources, error) {
	fresh := s.raw("", volume.Disk{}).Reservations
	all := slices.Collect(s.total.Filter(func(r resource.Resource) bool {
		return r.DiskType() != resource.DiskRaw || !slices.EqualFunc(r.Reservations, fresh, resource.Reservation.Equal)
	}).All())
	known, reserved := map[string]bool{}, map[string]resource.Scalar{}
	for _, r := range all {
		if known[r.Disk.Source.ID] = true; r.Disk.Source.ID == "" {
			reserved[r.Disk.Source.Profile] += r.Scalar
		}
	}
	for _, p := range found.Pools {
		r := s.raw(p.Profile, volume.Disk{SizeBytes: p.SizeBytes})
		r.Scalar = max(0, r.Scalar-reserved[p.Profile])
		all = append(all, r)
	}
	for _, d := range found.Disks {
		if !known[d.ID] {
			all, known[d.ID] = append(all, s.raw("", d)), true
		}
	}
	total, err := resource.New(all...)
	if total.Size() > max(maxResources, s.total.Size()) {
		err = fmt.Errorf("offers have no room for %d disks", total.Len())
	}
	return total, err
}

// usualRounding is the size of an extent in LVM.
const usualRounding = 4 << 20

// createDisk creates a disk, which counts as the requested size. So it fails if the driver makes the disk much larger.
func (s *storage) createDisk(ctx context.Context, name string, r resource.Resource, op *mesos.Offer_Operation_CreateDisk,
) (made resource.Resources, _ volume.Disk, _ error) {
	profile, block := cmp.Or(r.Disk.Source.Profile, op.GetTargetProfile()), op.GetTargetType() == mesos.Resource_DiskInfo_Source_BLOCK
	d, err := s.disks.CreateDisk(ctx, volume.CreateDiskRequest{Driver: driverOf(s.Info), Name: name, Profile: profile, Block: block, Disk: diskOf(r)})
	if err != nil {
		return made, d, err
	}
	if asked := diskOf(r); asked.ID == "" && d.SizeBytes > 2*asked.SizeBytes+usualRounding {
		tooLarge := sdk.Errorf(sdk.FailedPrecondition, "the driver rounds a disk of %s MB up to %d MB: ask for that much", r.Scalar, d.SizeBytes>>20)
		return made, d, cmp.Or(s.disks.DeleteDisk(ctx, volume.DeleteDiskRequest{Driver: driverOf(s.Info), ID: d.ID}), tooLarge)
	}
	r.Disk = s.raw(profile, d).Disk
	if r.Disk.Source.Type = resource.DiskBlock; !block {
		r.Disk.Source.Type, r.Disk.Source.Root = resource.DiskMount, "providers/mounts/"+s.id()
	}
	made, err = resource.New(r)
	return made, d, err
}

// destroyDisk deletes a disk. It returns the space that its pool gets back, if there still is one.
func (s *storage) destroyDisk(ctx context.Context, r resource.Resource) (none resource.Resources, _ error) {
	found, err := s.list(ctx)
	if err == nil {
		err = s.unmount(ctx, r)
	}
	if err == nil {
		err = s.disks.DeleteDisk(ctx, volume.DeleteDiskRequest{Driver: driverOf(s.Info), ID: r.Disk.Source.ID})
	}
	if err != nil {
		return none, err
	}
	if !slices.ContainsFunc(found.Pools, func(p volume.Pool) bool { return p.Profile == r.Disk.Source.Profile }) {
		return none, nil
	}
	r.Disk = s.raw(r.Disk.Source.Profile, volume.Disk{}).Disk
	return resource.New(r)
}

// publish starts a worker that mounts a disk. The disk must not be busy.
func (s *storage) publish(ctx context.Context, disk string, p *resourceprovider.Event_PublishResources) {
	all, err := wire.FromMesos(p.GetResources())
	if err != nil || !s.total.Covers(all) {
		s.published(p.GetUuid(), cmp.Or(err, errors.New("the provider has no such volume")))
		return
	}
	capability := s.state.Capabilities[disk]
	s.background(ctx, disk, func() func() error {
		limited, stop := context.WithTimeout(ctx, patience)
		defer stop()
		for r := range all.All() {
			err = errors.Join(err, s.mount(limited, r, capability))
		}
		return func() error {
			s.published(p.GetUuid(), err)
			if s.state.Emptying[disk] != nil { // the launch has given up, and the volume was destroyed
				s.startEmptying(ctx)
			}
			return nil
		}
	})
}

// key names a disk in calls that mount and unmount it.
func (s *storage) key(r resource.Resource) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(s.id()+r.Disk.Source.ID)))
}

// mount mounts a disk, and puts a link to it where the agent expects it.
func (s *storage) mount(ctx context.Context, r resource.Resource, how volume.Capability) error {
	d, link := diskOf(r), persistent.FolderOf(s.m.WorkDir, r).Path
	path, err := s.disks.Mount(ctx, volume.MountRequest{
		Volume: s.key(r), Driver: driverOf(s.Info), Name: d.ID, Options: d.Metadata, Capability: how, Disk: true,
	})
	if old, _ := os.Readlink(link); err != nil || old == path {
		return err
	}
	_ = os.Remove(link) // if it's still there, Symlink says so
	return cmp.Or(os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(path, link))
}

func (s *storage) unmount(ctx context.Context, r resource.Resource) error {
	if r.DiskType() != resource.DiskMount {
		return nil
	}
	if err := s.disks.Unmount(ctx, s.key(r)); err != nil {
		return err
	}
	return trash.Remove(s.m.WorkDir, persistent.FolderOf(s.m.WorkDir, r).Path)
}

// abandonStorage unmounts and forgets the disks of a storage provider that isn't running. Other providers have none.
func (m *Manager) abandonStorage(ctx context.Context, info *mesos.ResourceProviderInfo) error {
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	s, err := m.loadStorage(&Subscription{Info: info, m: m})
	if err != nil {
		return err
	}
	if s.disks, err = m.Disks(driverOf(info)); err == nil { // the plugin may be gone, too
		for r := range s.total.All() {
			if err := s.unmount(ctx, r); err != nil {
				m.Log.Warn("disk of a gone provider not unmounted", "disk", r.Disk.Source.ID, "error", err)
			}
		}
	}
	return m.states.Delete(stateFolder, s.id())
}
