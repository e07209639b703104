package launcher

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// attachment is a persistent volume in a container.
type attachment struct {
	sharedPath
	ID     string `json:"id"`
	Path   string `json:"path"` // in the sandbox
	Bytes  uint64 `json:"bytes"`
	Shared bool   `json:"shared,omitempty"`
	Whole  bool   `json:"whole,omitempty"` // a MOUNT disk
	// Folder distinguishes the volume from later ones at the same Source. It's zero if unknown. MOUNT disks don't need it; see Vacate.
	Folder folderID `json:"folder,omitzero"`
}

// folderID identifies a folder in its file system. The inode isn't enough, because the next folder often gets the same one.
type folderID struct {
	Inode uint64 `json:"inode"`
	Born  int64  `json:"born,omitempty"` // in nanoseconds; 0 if the file system doesn't know
}

// like reports whether two attachments are the same, except for their Folder.
func (a attachment) like(b attachment) bool {
	b.Folder = a.Folder
	return a == b
}

// destroyed reports whether the volume's folder has been removed or replaced.
func (a attachment) destroyed() bool {
	return a.Folder != folderID{} && a.Folder != identify(a.Source)
}

// attachments returns the persistent volumes among resources, once their folders are ready.
func (l *Launcher) attachments(ctx context.Context, all resource.Resources) ([]attachment, error) {
	var out []attachment
	for r := range all.PersistentVolumes().All() {
		source, err := l.config.Persistent.Open(ctx, r, l.config.Namespaces)
		if err == nil && r.Disk.Volume.ReadOnly && !l.config.Namespaces {
			err = errors.New("mode RO needs an agent that runs as root on Linux, with the linux launcher")
		}
		if err == nil && !filepath.IsLocal(r.Disk.Volume.ContainerPath) { // the master doesn't know the rules of Windows
			err = fmt.Errorf("container_path %q is not a path in the sandbox", r.Disk.Volume.ContainerPath)
		}
		if err != nil {
			return nil, fmt.Errorf("open persistent volume %q: %w", r.Disk.Persistence.ID, err)
		}
		a := attachmentOf(r, source)
		if !a.Whole {
			a.Folder = identify(source)
		}
		out = append(out, a)
	}
	return slices.Compact(out), nil
}

func attachmentOf(r resource.Resource, source string) attachment {
	return attachment{
		sharedPath: sharedPath{Source: source, ReadOnly: r.Disk.Volume.ReadOnly}, ID: r.Disk.Persistence.ID, Shared: r.Shared,
		Path: filepath.Clean(r.Disk.Volume.ContainerPath), Bytes: uint64(r.Scalar.Float() * (1 << 20)), Whole: r.DiskType() == resource.DiskMount,
	}
}

func forIsolators(all []attachment) (out []isolator.Volume) {
	for _, a := range all {
		out = append(out, isolator.Volume{
			ContainerPath: a.Path, HostPath: a.Source, ReadOnly: a.ReadOnly, PersistenceID: a.ID, SizeBytes: a.Bytes, WholeDisk: a.Whole,
		})
	}
	return out
}

// preparePersistent adds a container's persistent volumes to the plan. With the posix launcher, they are links in the sandbox.
func (l *Launcher) preparePersistent(ctx context.Context, c *container, plan *merged) (err error) {
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	if plan.persistent, err = l.attachments(ctx, c.spec.Resources); err != nil {
		return err
	}
	c.setPersistent(plan.persistent)
	inParent := slices.ContainsFunc(c.spec.LocalVolumes, func(v containerizer.LocalVolume) bool { return v.InParent })
	executor := c.spec.Executor != "" && c.spec.Task == "" && c.parent == nil // it may get shared volumes later
	if l.config.VolumeGID != 0 && (inParent || executor || !c.spec.Resources.Shared().IsEmpty()) {
		plan.AdditionalGIDs = append(plan.AdditionalGIDs, l.config.VolumeGID)
	}
	for _, a := range plan.persistent {
		if err := l.makePlace(c.spec.Sandbox, a); err != nil {
			return err
		}
		m := isolator.Mount{Type: "bind", Source: a.Source, Destination: a.Path, Options: []string{"nosuid", "nodev"}}
		if a.ReadOnly {
			m.Options = append(m.Options, "ro")
		}
		if l.config.mounts() {
			plan.volumes = append(plan.volumes, m)
		}
	}
	return nil
}

func (c *container) setPersistent(all []attachment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Persistent, c.lost = all, nil
}

// makePlace makes a volume's mount point, or its link. It refuses links that an archive or an executor has put in the way.
func (l *Launcher) makePlace(sandbox string, a attachment) (err error) {
	if l.config.Namespaces {
		err = makeFolders(sandbox, a.Path)
	} else if err = makeFolders(sandbox, filepath.Dir(a.Path)); err == nil && !onWindows { // where the junction is the mount
		err = inFolder(sandbox, func(in *os.Root) error {
			if to, _ := in.Readlink(a.Path); to == a.Source {
				return nil
			}
			return in.Symlink(a.Source, a.Path)
		})
	}
	if err != nil {
		return fmt.Errorf("put persistent volume %q at %s in the sandbox: %w", a.ID, a.Path, err)
	}
	return nil
}

func inFolder(path string, do func(*os.Root) error) error {
	in, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	return errors.Join(do(in), in.Close())
}

// inPersistent finds a path of the sandbox, or of the parent's, in a persistent volume. mezzo-init follows no links there.
func (m *merged) inPersistent(v containerizer.LocalVolume) (sharedPath, bool) {
	all := m.persistent
	if v.InParent {
		all = m.inherited
	}
	for _, a := range all {
		if below, ok := strings.CutPrefix(filepath.Clean(v.SandboxPath)+separator, a.Path+separator); ok {
			return sharedPath{Source: filepath.Join(a.Source, below), ReadOnly: a.ReadOnly, In: a.Source}, true
		}
	}
	return sharedPath{}, false
}

// volumeAround returns the folder of the persistent volume that a mount's source lies in, or "".
func (m *merged) volumeAround(source string) string {
	if i := slices.IndexFunc(m.inVolumes, func(p sharedPath) bool { return p.Source == source }); i >= 0 {
		return m.inVolumes[i].In
	}
	return ""
}

// checkHeld returns an error if a container would mount a persistent volume that has been destroyed, or that its executor has lost.
// The volume's path may already belong to a new volume with the same role and ID.
func (c *container) checkHeld(plan *merged) error {
	if i := slices.IndexFunc(plan.persistent, attachment.destroyed); i >= 0 {
		return fmt.Errorf("mount persistent volume %q: it was destroyed during the launch", plan.persistent[i].ID)
	}
	for _, p := range plan.inVolumes {
		if !c.holds(p) {
			return errors.New("mount a path in a persistent volume: the executor no longer has the volume, or can only read it")
		}
	}
	return nil
}

// holds reports whether the container or one above it has the right to mount a path in a persistent volume.
func (c *container) holds(p sharedPath) bool {
	c.mu.Lock()
	all, lost := c.record.Persistent, c.lost
	c.mu.Unlock()
	found := slices.ContainsFunc(all, func(a attachment) bool {
		// A tenant can delay the Update that reports the loss until the volume has been destroyed and created again.
		return a.Source == p.In && (p.ReadOnly || !a.ReadOnly) && !slices.Contains(lost, a) && !a.destroyed()
	})
	return found || c.parent != nil && c.parent.holds(p)
}

// Vacate kills the containers that still have the MOUNT disk with this root, and waits until they and their nested containers have ended.
// An executor keeps such a disk for a few seconds after its task. The next volume has the same path, so a nested container could mount it.
// The caller must keep new containers from getting the disk meanwhile.
func (l *Launcher) Vacate(ctx context.Context, disk string) error {
	root, err := filepath.EvalSymlinks(disk)
	if err != nil {
		return err
	}
	l.mu.Lock()
	all := slices.Collect(maps.Values(l.containers))
	l.mu.Unlock()
	holders := slices.DeleteFunc(all, func(c *container) bool {
		return !slices.ContainsFunc(c.recorded().Persistent, func(a attachment) bool { return a.Whole && within(a.Source, root) })
	})
	for _, c := range holders {
		if !c.reached(ended) {
			l.log(c).Info("killing a container that has the MOUNT disk of a destroyed volume", "disk", disk)
			c.kill()
		}
	}
	for _, c := range holders {
		select {
		case <-c.told:
		case <-ctx.Done():
			return fmt.Errorf("wait for the end of container %q, which has the disk: %w", c.id, context.Cause(ctx))
		}
	}
	return nil
}

// detachPatience is how long an update waits for volumes to be unmounted. After that, the executor counts as keeping them.
const detachPatience = 2 * time.Second

// dropPersistent detaches a running executor's volumes that aren't in r. It doesn't wait for the remaining volumes to be ready. Like
// addPersistent, it can be repeated after a crash.
func (l *Launcher) dropPersistent(ctx context.Context, c *container, r resource.Resources) error {
	var kept, lost []attachment
	wanted := slices.Collect(r.PersistentVolumes().All())
	for _, a := range c.recorded().Persistent {
		if slices.ContainsFunc(wanted, func(v resource.Resource) bool {
			return a.like(attachmentOf(v, a.Source)) && l.config.Persistent.IsAt(v, a.Source)
		}) {
			kept = append(kept, a)
		} else {
			lost = append(lost, a)
		}
	}
	c.mu.Lock()
	c.lost = lost
	c.mu.Unlock()
	if len(lost) == 0 || c.reached(ended) {
		return nil
	}
	ctx, stop := context.WithTimeoutCause(ctx, detachPatience, errors.New("the executor keeps its sandbox busy"))
	defer stop()
	err := l.inSandbox(ctx, c, func() error {
		for _, a := range lost {
			if err := l.detach(c, a); err != nil {
				return fmt.Errorf("%q: %w", a.ID, err)
			}
		}
		return nil
	})
	if err != nil { // with this code, the agent ends the executor unless it lets go soon
		return sdk.Errorf(sdk.ResourceExhausted, "take a persistent volume away: %w", err)
	}
	c.setPersistent(kept)
	return l.save(c)
}

// addPersistent attaches the volumes in r to a running executor, unless hurry is closed first.
func (l *Launcher) addPersistent(ctx context.Context, c *container, r resource.Resources, limits map[string]resource.Limit, hurry <-chan struct{}) error {
	if r.PersistentVolumes().IsEmpty() {
		return nil
	}
	select {
	case <-hurry: // untilHurried could notice that too late, and a volume in r may be another tenant's by now
		return containerizer.ErrHurried
	default:
	}
	patient, stop := c.untilHurried(ctx, hurry)
	defer stop(nil)
	had := c.recorded()
	var want []attachment
	err := l.inSandbox(patient, c, func() (err error) { // removing a volume that the tenant has locked also locks its role's folder
		want, err = l.attachments(patient, r)
		return err
	})
	if err != nil || !c.getsVolumes() {
		return err
	}
	if slices.ContainsFunc(had.Persistent, func(a attachment) bool { return !slices.ContainsFunc(want, a.like) }) {
		return sdk.Errorf(sdk.ResourceExhausted, "it has the root of a MOUNT disk whose volume was destroyed")
	}
	if !c.changesMounts() {
		if slices.EqualFunc(want, had.Persistent, attachment.like) {
			return nil
		}
		return fmt.Errorf("isolator %q has started it, so it can't get more persistent volumes: use a new executor", had.Launcher)
	}
	if err := l.eachInSandbox(patient, c, want, func(a attachment) error { return l.makePlace(had.Heritage.Sandbox, a) }); err != nil {
		return err
	}
	c.setPersistent(want)
	if err := l.save(c); err != nil {
		return err
	}
	if !slices.Equal(want, had.Persistent) { // limit them first: an executor that waits for a volume can fill the disk in an instant
		if err := l.updateIsolators(ctx, c, r, limits); err != nil {
			return err
		}
	}
	return l.eachInSandbox(patient, c, want, func(a attachment) error { return l.attach(c, a) })
}

// getsVolumes reports whether a container may get more volumes. A destroyed one still runs while it waits to be killed, and the volumes may
// have another owner by then.
func (c *container) getsVolumes() bool { return !c.reached(ended) && !c.wasDestroyed() }

// inSandbox does work in the folders of a running container, but waits for it only until ctx ends. The container can keep those folders
// locked for as long as it likes, and a system call that waits for such a lock can't be interrupted. Later work waits for earlier work.
func (l *Launcher) inSandbox(ctx context.Context, c *container, work func() error) error {
	return c.placing.Await(ctx, "", 1, func() error { return l.blocked.Do(ctx, c.tenant, blockedAtOnce, work) })
}

// eachInSandbox calls inSandbox for one volume at a time, so that an abandoned call doesn't go on to the remaining volumes.
func (l *Launcher) eachInSandbox(ctx context.Context, c *container, all []attachment, work func(attachment) error) error {
	for _, a := range all {
		if err := l.inSandbox(ctx, c, func() error { return work(a) }); err != nil {
			return err
		}
	}
	return nil
}

// untilHurried returns a context that ends when hurry is closed. It also ends with the container, whose clean-up has to wait for Update.
func (c *container) untilHurried(ctx context.Context, hurry <-chan struct{}) (context.Context, context.CancelCauseFunc) {
	ctx, stop := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-hurry:
			stop(containerizer.ErrHurried)
		case <-c.gone:
			stop(errDestroyed)
		case <-ctx.Done():
		}
	}()
	return ctx, stop
}

// attach lets a running executor use a volume.
func (l *Launcher) attach(c *container, a attachment) error {
	if !c.getsVolumes() {
		return nil
	}
	if c.recorded().Heritage.Confined {
		if err := a.checkClosed(); err != nil {
			return err
		}
	}
	if err := l.handOver(c.recorded().Heritage.Sandbox, []attachment{a}); err != nil || !l.config.mounts() {
		return err
	}
	if err := l.mountInto(c, a); err != nil {
		return fmt.Errorf("mount persistent volume %q at %s: %w", a.ID, a.Path, err)
	}
	return nil
}

func (l *Launcher) detach(c *container, a attachment) error {
	switch r := c.recorded(); {
	case a.Whole: // it could keep a copy of the mount, and see the data of the disk's next owner
		return errors.New("an executor has a MOUNT disk until it ends")
	case !c.changesMounts():
		return fmt.Errorf("isolator %q has started the container", r.Launcher)
	case l.config.mounts():
		return l.unmountFrom(c, a)
	default:
		return inFolder(r.Heritage.Sandbox, func(in *os.Root) error {
			if to, _ := in.Readlink(a.Path); to != a.Source {
				return nil
			}
			return in.Remove(a.Path)
		})
	}
}

// changesMounts reports whether a running container can get and lose volumes.
func (c *container) changesMounts() bool {
	return c.recorded().Launcher == "" || !onWindows && c.runBy().can(isolator.CanMount)
}
