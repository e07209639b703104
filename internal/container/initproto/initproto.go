// Package initproto defines how the agent and mezzo-init communicate: the plan and the replies on the start socket, the
// requests on the control socket, and the records that mezzo-init writes to a container's status file. All are versioned,
// because mezzo-init keeps running when the agent is upgraded. The package imports almost nothing, to keep mezzo-init small.
//
// The "agent" here is whoever runs the containers: package initclient, in an agent or in isolator-linux.
//
// The conversation on the start socket, which is mezzo-init's descriptor SocketFD:
//
//	agent: the plan, as AppendPlan writes it
//	init:  ReplyReady, when everything is set up; or ReplyError and a message, and then it ends
//	agent: Go; or it closes the socket, and mezzo-init ends without running the command
//	init:  ReplySpawned, when it has started the command or couldn't
//	init:  ReplyEnded, once it has recorded its command's exit; only if it's a visitor
package initproto

import (
	"errors"
)

// PlanVersion is the version of the plan. Increase it if an older mezzo-init couldn't carry out the new plan.
//
// StatusVersion is the version of the records in a status file. It's separate because these outlive the agent that started
// the container. Increase it if an older agent couldn't understand the new records. Every agent must read all versions up
// to its own.
const (
	PlanVersion   = 20
	StatusVersion = 1
)

const (
	// SocketFD is where mezzo-init finds the start socket.
	SocketFD = 3
	// StatusFD is where mezzo-init finds the status file, open for writing only.
	StatusFD = 4
	// PortsFD is a file that mezzo-init only holds until it ends.
	PortsFD = 5
	// ControlFD is where mezzo-init finds the control socket, which it accepts connections on.
	ControlFD = 6

	// ReplyReady says that everything is set up and only Go is missing.
	ReplyReady = 'R'
	// ReplyError says that the set-up failed. The rest of the stream is the message.
	ReplyError = 'E'
	// Go lets the command start.
	Go = 'G'
	// ReplySpawned says that the command was started or couldn't be. The status file says which.
	ReplySpawned = 'S'
	// ReplyEnded says that mezzo-init has nothing left to do but exit.
	ReplyEnded = 'X'

	// MaxPlan is the maximum size of a plan in bytes, without its header. Linux accepts about 2 MiB of arguments and
	// environment, so a larger plan couldn't be executed.
	MaxPlan = 8 << 20
	// HeaderLen is the length of a plan's header: magic, version and length.
	HeaderLen = 12
)

// SecretFile is the Type of a volume that is a file in memory, owned by the command's user. Data is its content.
const SecretFile = "secret"

// errMalformed is returned for bytes that are neither a plan nor a message.
var errMalformed = errors.New("malformed plan or message")

// Plan tells mezzo-init what to do.
type Plan struct {
	// Path is the program. If it contains no slash, it's looked up in the PATH of Env. Args is the whole argument vector.
	Path string
	Args []string
	Env  []string
	Dir  string
	// Probes are the commands that agents can have run like the command itself. They have no State. If there are any,
	// mezzo-init keeps its rights.
	Probes []Hook
	// SwitchUser runs the command with UID, GID and Groups.
	SwitchUser bool
	UID, GID   uint32
	Groups     []uint32
	// Namespaces says that mezzo-init is the first process of new pid and mount namespaces, except for SharedPID. It then mounts /proc.
	Namespaces bool
	// Sandboxes is the folder of all sandboxes, of which the command sees only Dir. It needs Namespaces. If it's empty,
	// nothing is hidden.
	Sandboxes string
	// Temporary, Kept and ReadOnlyMachine are as in isolator.Confinement. They need Namespaces, and no Root.
	Temporary       string
	Kept            []string
	ReadOnlyMachine bool
	// Hidden are folders of the machine that look empty in volumes.
	Hidden   []string
	Hostname string // not changed if empty; needs a UTS namespace
	Mounts   []Mount
	Rlimits  []Rlimit
	// Capabilities of the command; nil for those that its user normally has.
	Capabilities *Capabilities
	NoNewPrivs   bool
	// Seccomp is a program for seccomp(2): eight bytes for each instruction, as the kernel expects them. It's empty for none.
	Seccomp string
	// NoUserNamespaces keeps the command from making user namespaces. It needs SwitchUser, and no Users.
	NoUserNamespaces bool
	// SharedPID says that there is no pid namespace of the container's own.
	SharedPID bool
	// SharedIPC says that there is no IPC namespace of the container's own, and that it sees the machine's /dev/shm. Otherwise, its own has
	// ShmSize bytes, or half of the memory if that's 0.
	SharedIPC bool
	ShmSize   uint64
	// JoinFiles are the tasks files of cgroups (version 1) that the command joins.
	JoinFiles []string
	// JoinNamespaces are existing namespaces that the command joins.
	JoinNamespaces []Namespace
	// Prestart commands run one after the other before mezzo-init is ready, in the container's namespaces and with
	// mezzo-init's rights. If one doesn't exit with 0, the launch fails.
	Prestart []Hook
	// Volumes are bind mounts, overlays, or files of the type SecretFile. They're made last, where the task's user wants them. That user may
	// control what's in them, so nothing is run with mezzo-init's rights that could come from one.
	Volumes []Mount
	// Root is the container's own root filesystem; nil if it shares the machine's. It needs Namespaces.
	Root *Root
	// Users is the command's user namespace; nil if it uses the machine's. It needs Root.
	Users *Users
	Nesting
	Streams
}

// OwnProcesses reports whether mezzo-init is the first process of a pid namespace.
func (p *Plan) OwnProcesses() bool { return p.Namespaces && !p.SharedPID && !p.Visit }

// Outside reports whether mezzo-init starts the command in the namespaces of another container.
func (p *Plan) Outside() bool { return p.Namespaces && p.Visit }

// Namespace is an existing namespace: its file, and its type as a flag of clone(2).
type Namespace struct {
	Path string
	Flag uint64
}

// Hook is a program with its whole argument vector. State is the JSON object that it gets on standard input: the container's state
// as in the OCI runtime specification. mezzo-init adds the process ID.
type Hook struct {
	Path  string
	Args  []string
	Env   []string
	State string
}

// Mount holds the arguments of mount(2).
type Mount struct {
	Source, Target, Type, Data string
	Flags                      uint64
	// Unmapped keeps the machine's IDs for the files of a volume, even if the container has a user namespace.
	Unmapped bool
	// Fill copies what the image has at Target to a volume, if that is empty.
	Fill bool
	// Mode has the permissions of a SecretFile. 0 means 0400.
	Mode uint32
	// Owner is nil, or has the UID and the GID in the container for a SecretFile, or for the files that fill a volume.
	Owner []uint32
	// Sync lets the sandbox's files update a volume that they have filled before.
	Sync bool
}

// Rlimit is a limit of setrlimit(2). Resource is its number.
type Rlimit struct {
	Resource   uint32
	Soft, Hard uint64
}

// Capabilities holds the sets of capabilities(7), with one bit per capability.
type Capabilities struct {
	Bounding, Effective, Inheritable, Permitted, Ambient uint64
	// NoRoot means that root gets no capabilities for being root when it runs a program.
	NoRoot bool
}
