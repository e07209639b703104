package initproto

// Root is a container's own root filesystem. The plan's Mounts and Volumes are then made in it, at paths that are links at most
// within it.
type Root struct {
	// Mounts make it, in order. The first one is at /.
	Mounts []Mount
	// At is a folder of the machine on which it's put together. Nothing that the container needs may be below it.
	At string
	// Sandbox is where the container sees the plan's Dir, and Dir is the command's working directory.
	Sandbox, Dir string
	// Volumes are the folders that the image declares with VOLUME. They exist, and stay writable if the rest is ReadOnly.
	Volumes []string
	// Trusted lets the image choose the owners of what is copied to volumes. Otherwise, it's the command's user.
	Trusted bool
	// Start hooks run right before the command, with its rights. If one doesn't exit with 0, the command doesn't run.
	Start []Hook
	// Devices are made besides the usual ones.
	Devices []Device
	// Privileged gives the container the whole /proc and /sys.
	Privileged bool
	// ReadOnly makes the root filesystem read-only once it's complete. That doesn't concern what is mounted in it.
	ReadOnly bool
}

// Device is a device file. Mode includes its type, as for mknod(2).
type Device struct {
	Path     string
	Mode     uint32
	Number   uint64
	UID, GID uint32
}

func (w *writer) root(r *Root) {
	w.bool(r != nil)
	if r == nil {
		return
	}
	w.mounts(r.Mounts)
	w.str(r.At)
	w.str(r.Sandbox)
	w.str(r.Dir)
	w.strs(r.Volumes)
	w.bool(r.Trusted)
	w.hooks(r.Start)
	w.uint(uint64(len(r.Devices)))
	for _, d := range r.Devices {
		w.str(d.Path)
		w.uint(uint64(d.Mode))
		w.uint(d.Number)
		w.uint(uint64(d.UID))
		w.uint(uint64(d.GID))
	}
	w.bool(r.Privileged)
	w.bool(r.ReadOnly)
}

func (r *reader) root() *Root {
	if !r.bool() {
		return nil
	}
	root := &Root{
		Mounts: r.mounts(), At: r.str(), Sandbox: r.str(), Dir: r.str(), Volumes: r.strs(),
		Trusted: r.bool(), Start: r.hooks(),
	}
	for range r.count() {
		root.Devices = append(root.Devices, Device{Path: r.str(), Mode: r.uint32(), Number: r.uint(), UID: r.uint32(), GID: r.uint32()})
	}
	root.Privileged = r.bool()
	root.ReadOnly = r.bool()
	return root
}
