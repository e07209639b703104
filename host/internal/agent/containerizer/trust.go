package containerizer

// Trust is how far policy trusts a container with an image. Records and messages between daemons contain the numeric values.
type Trust uint8

const (
	// AsUser runs the command with the machine's IDs for its user, whatever the image says. Containers without an image
	// always use AsUser.
	AsUser Trust = iota
	// AsRoot is for a principal that may be root on the machine. Users resolve in the image, and the container has Docker's privileges.
	AsRoot
	// InNamespace resolves users in the image, too, but in a user namespace that has no rights on the machine.
	InNamespace
)
