package conversion

import (
	"cmp"
	"io/fs"
	"path"
	"strings"
	"unicode"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// maxName limits what becomes part of a path, in bytes.
const maxName = 255

// Space returns the disk space that a persistent volume takes. It returns other resources unchanged.
func Space(r resource.Resource) resource.Resource {
	if r.Shared = false; r.DiskType() == 0 {
		r.Disk = nil
	} else {
		r.Disk = &resource.Disk{Source: r.Disk.Source}
	}
	return r
}

// volumes reads persistent volumes, and also returns the space that they take.
func volumes(in ...*mesos.Resource) (all, space resource.Resources, err error) {
	if all, err = read(in...); err != nil {
		return all, space, err
	}
	var parts []resource.Resource
	for r := range all.All() {
		if !r.IsPersistentVolume() {
			return all, space, refuse("Not a persistent volume: %s", r)
		}
		parts = append(parts, Space(r))
	}
	space, err = resource.New(parts...)
	return all, space, cmp.Or(err, CheckUnique(all))
}

func create(op *mesos.Offer_Operation_Create) (Conversion, error) {
	to, from, err := volumes(op.GetVolumes()...)
	if err != nil {
		return Conversion{}, err
	}
	for r := range to.All() {
		if r.Disk.Volume.ReadOnly {
			return Conversion{}, refuse("Read-only persistent volume not supported: create it with mode RW, and let tasks use it with RO")
		}
	}
	return Conversion{From: from, To: to}, nil
}

// resizable reads a volume whose size is to change.
func resizable(m *mesos.Resource) (resource.Resource, error) {
	all, _, err := volumes(m)
	v := first(all)
	switch {
	case err != nil:
		return v, err
	case v.Provider != "":
		return v, refuse("A volume of a resource provider cannot be resized")
	case v.Shared:
		return v, refuse("A shared volume cannot be resized")
	case v.DiskType() == resource.DiskMount:
		return v, refuse("A volume on a MOUNT disk cannot be resized")
	}
	v.Disk.Volume.ReadOnly = false // a framework may have copied that from its task
	return v, nil
}

func grow(op *mesos.Offer_Operation_GrowVolume) (c Conversion, err error) {
	v, err := resizable(op.GetVolume())
	if err != nil {
		return c, err
	}
	addition, err := read(op.GetAddition())
	if err != nil {
		return c, err
	}
	space := Space(v)
	space.Scalar = addition.Amount("disk")
	if want, err := resource.New(space); err != nil || !want.Unallocate().Equal(addition.Unallocate()) {
		return c, refuse("Incompatible resources: the addition %s must have the same reservations and disk as the volume %s", addition, v)
	}
	if c.From, err = resource.New(v, first(addition)); err != nil {
		return c, err
	}
	v.Scalar = c.From.Amount("disk")
	c.To, err = resource.New(v)
	return c, err
}

func shrink(op *mesos.Offer_Operation_ShrinkVolume) (c Conversion, err error) {
	v, err := resizable(op.GetVolume())
	if err != nil {
		return c, err
	}
	freed := Space(v)
	freed.Scalar, err = resource.ParseScalar(op.GetSubtract().GetValue())
	if err != nil || freed.Scalar <= 0 || freed.Scalar >= v.Scalar {
		return c, refuse("Value of 'subtract' must be greater than zero and smaller than the size of the volume, %s", v.Scalar)
	}
	if c.From, err = resource.New(v); err != nil {
		return c, err
	}
	v.Scalar -= freed.Scalar
	c.To, err = resource.New(v, freed)
	return c, err
}

func checkVolumes(all resource.Resources) error {
	for r := range all.All() {
		if r.IsPersistentVolume() {
			if err := CheckVolume(r); err != nil {
				return err
			}
		} else if r.Disk != nil && r.Disk.Volume != nil {
			return refuse("Non-persistent volume not supported")
		}
	}
	return nil
}

// CheckVolume returns an error unless a persistent volume can have a folder, and a place in a sandbox.
func CheckVolume(r resource.Resource) error {
	p, v := r.Disk.Persistence, r.Disk.Volume
	switch {
	case len(r.Reservations) == 0:
		return refuse("Persistent volumes cannot be created from unreserved resources")
	case r.DiskType() == resource.DiskBlock:
		return refuse("A BLOCK disk cannot hold a persistent volume")
	case v == nil:
		return refuse("Expecting 'volume' to be set for persistent volume")
	case v.HostPath != "":
		return refuse("Expecting 'host_path' to be unset for persistent volume")
	case !isLocal(p.ID) || strings.Contains(p.ID, "/"):
		return refuse("Invalid persistence ID %.80q: it must be usable as a file name", p.ID)
	case !isLocal(v.ContainerPath):
		return refuse("Invalid 'container_path' %.80q of a persistent volume: it must be a relative path in the sandbox, such as data", v.ContainerPath)
	case !isLocal(r.ReservationRole()) || len(p.Principal) > maxName:
		return refuse("The role and the principal of a persistent volume can have at most %d bytes, and the role no backslash", maxName)
	}
	return nil
}

// isLocal reports whether a path leads to something inside of the folder that it starts from.
func isLocal(p string) bool {
	return len(p) <= maxName && path.Clean(p) != "." && fs.ValidPath(path.Clean(p)) &&
		!strings.ContainsFunc(p, func(r rune) bool { return r == '\\' || unicode.IsControl(r) })
}

// CheckUnique returns an error if two volumes have the same role and ID.
func CheckUnique(sets ...resource.Resources) error {
	seen := map[[2]string]bool{}
	for _, all := range sets {
		for r := range all.PersistentVolumes().All() {
			key := [2]string{r.ReservationRole(), r.Disk.Persistence.ID}
			if seen[key] {
				return refuse("Persistence ID '%s' is already in use", key[1])
			}
			seen[key] = true
		}
	}
	return nil
}

// Unique returns more without the volumes whose role and ID are taken, in others or earlier in more.
func Unique(more, others resource.Resources) resource.Resources {
	seen := map[[2]string]bool{}
	isNew := func(r resource.Resource) bool {
		if !r.IsPersistentVolume() {
			return true
		}
		key := [2]string{r.ReservationRole(), r.Disk.Persistence.ID}
		taken := seen[key]
		seen[key] = true
		return !taken
	}
	for r := range others.All() {
		isNew(r)
	}
	return more.Filter(isNew)
}

// CheckUse returns an error if one container can't have all of these resources.
func CheckUse(sets ...resource.Resources) error {
	var mounted []mountPoint
	for _, all := range sets {
		all = all.SharedOnce() // a task can list a shared volume a thousand times
		if err := checkVolumes(all); err != nil {
			return err
		}
		for r := range all.All() {
			if t := r.DiskType(); t == resource.DiskRaw || t == resource.DiskBlock {
				return refuse("Tasks and executors cannot use a %s disk", t)
			}
			if !r.IsPersistentVolume() {
				continue
			}
			var err error
			if mounted, err = mount(mounted, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxMounted is how many persistent volumes one container can have.
const maxMounted = 64

// mountPoint is a volume in a container.
type mountPoint struct {
	resource.Resource
	// at is its clean path, with a slash at the end. Each volume is compared with all others, and cleaning takes much longer than that.
	at string
}

// mount adds a volume to those of a container. The tasks of an executor may each name the same shared volume.
func mount(mounted []mountPoint, r resource.Resource) ([]mountPoint, error) {
	id, at := r.Disk.Persistence.ID, path.Clean(r.Disk.Volume.ContainerPath)+"/"
	for _, o := range mounted {
		switch same := o.Disk.Persistence.ID == id; {
		case same && r.Shared && *o.Disk.Volume == *r.Disk.Volume && o.ReservationRole() == r.ReservationRole():
			return mounted, nil
		case same:
			return nil, refuse("Task uses duplicate persistence ID %s", id)
		case strings.HasPrefix(at, o.at) || strings.HasPrefix(o.at, at):
			return nil, refuse("The container paths of the persistent volumes '%s' and '%s' overlap", o.Disk.Persistence.ID, id)
		}
	}
	if len(mounted) == maxMounted {
		return nil, refuse("A container can have at most %d persistent volumes", maxMounted)
	}
	return append(mounted, mountPoint{r, at}), nil
}
