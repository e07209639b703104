package containerizer

// Trust is how much the policies trust a container with an image. Don't renumber the values: daemons store and exchange them.
type Trust uint8

const (
	// AsUser runs the command with the UID and GID that its user has on the machine, whatever the image says. Containers
	// without an image always use AsUser.
	AsUser Trust = iota
	// AsRoot is for a principal that may be root on the machine. Users are looked up in the image, and the container
	// has the same privileges as in Docker.
	AsRoot
	// InNamespace also looks up users in the image, but runs the container in a user namespace that has no rights on the machine.
	InNamespace
)
