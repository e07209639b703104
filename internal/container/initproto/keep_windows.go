package initproto

// On Windows the agent starts the command itself. mezzo-init only holds the container's handles while no agent does, writes the
// output to files, and records the exit code. Later agents copy handles out of it, so it needs neither a plan nor a control socket.

// The first argument of mezzo-init on Windows.
const (
	// KeepArg is followed by the sandbox and the numbers of a Keep.
	KeepArg = "keep"
	// InterruptArg is followed by the id of a process that is to get Ctrl-C.
	InterruptArg = "interrupt"
)

// Keep has the handles that mezzo-init works with.
type Keep struct {
	Job, Command, Status uint64
	// Stdout and Stderr are pipes, or 0 if the agent reads the output. Size and Files are those of Rotation.
	Stdout, Stderr, Size, Files uint64
}

// Numbers returns the fields in the order of the arguments.
func (k *Keep) Numbers() []*uint64 {
	return []*uint64{&k.Job, &k.Command, &k.Status, &k.Stdout, &k.Stderr, &k.Size, &k.Files}
}
