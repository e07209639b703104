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

func (c *codec) root(r *Root) {
	list(c, &r.Mounts, c.mount)
	c.str(&r.At)
	c.str(&r.Sandbox)
	c.str(&r.Dir)
	c.strs(&r.Volumes)
	c.bool(&r.Trusted)
	list(c, &r.Start, c.hook)
	list(c, &r.Devices, c.device)
	c.bool(&r.Privileged)
	c.bool(&r.ReadOnly)
}

func (c *codec) device(d *Device) {
	c.str(&d.Path)
	c.uint32(&d.Mode)
	c.uint(&d.Number)
	c.uint32(&d.UID)
	c.uint32(&d.GID)
}
