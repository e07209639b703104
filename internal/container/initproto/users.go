package initproto

// UserIDs is how many user IDs, and group IDs, a user namespace has.
const UserIDs = 1 << 16

// Users describes the user namespace of a container with an image.
type Users struct {
	// First is the machine's user and group ID for root in the container. The other IDs follow it.
	First uint32
	// Mapping is the path of any user namespace with these IDs. The kernel takes the mapping for mounts from one.
	Mapping string
	// Existing is the path of the namespace that the container's own command is in, for a Visit. If it's empty, a new one is made.
	Existing string
	// Images is the folder that contains the files of the container's images.
	Images string
	// Confined says that root in the namespace must have no rights on the machine.
	Confined bool
	// NoSetID keeps commands from making setuid and setgid files, because one of their volumes would let others run them.
	NoSetID bool
}

// MachineID returns the machine's ID for a user or group of the container.
func (p *Plan) MachineID(id uint32) int {
	if p.Users == nil {
		return int(id)
	}
	return int(p.Users.First) + int(id)
}

func (c *codec) users(u *Users) {
	c.uint32(&u.First)
	c.str(&u.Mapping)
	c.str(&u.Existing)
	c.str(&u.Images)
	c.bool(&u.Confined)
	c.bool(&u.NoSetID)
}
