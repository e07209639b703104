package initproto

// A guest is a nested container without a mezzo-init of its own. The mezzo-init of its root container, the host, starts the agent's
// mezzo-init with GuestArg. That process sets up the container and then becomes the command. The host never sees a plan, so it can
// be of another release than the agent.
//
// An agent that has started the host itself can also leave the set-up to it. The plan then comes between the request and the note,
// and the host forks the guest.
//
// On its start socket, a guest first sends GuestHello. It doesn't send ReplySpawned, but closes the socket.

// GuestArg is the argument of a mezzo-init that becomes a guest's command.
const GuestArg = "guest"

// GuestHello returns the message with a guest's process ID, as the agent sees it. It's in decimal, and zero bytes may follow.
func GuestHello(pid string) Message {
	return Message{Version: ControlVersion, Kind: Done, Body: []byte(pid)}
}

// Requests that have been there since version 3.
const (
	// Host asks mezzo-init to start a guest and to record its end. The body is a Guest, and the guest's descriptors come with it.
	// The guest's note follows, up to the end of the stream.
	Host = 3
	// Recall asks for the note of the guest whose id is the body, or without a body for the plan's. It follows the reply, up to
	// the end of the stream.
	Recall = 4
	// OpenInput asks for the command's input. The reply comes with the descriptor of a socket or a terminal.
	OpenInput = 5
	// EndInput asks mezzo-init to close its own descriptor of that socket.
	EndInput = 6
)

// Request returns one of the requests of version 3.
func Request(kind byte, body []byte) Message { return Message{Version: 3, Kind: kind, Body: body} }

// The descriptors that come with Host, in order.
const (
	GuestStdout = iota
	GuestStderr
	GuestSocket
	GuestStatus
	GuestMounts // the agent's mount namespace
	GuestSandbox
	GuestCgroup // of version 2; it may be missing
	MaxFiles
)

// Guest says how to start a guest. Its encoding never changes.
type Guest struct {
	ID       string
	Program  string // in the agent's mount namespace; if it's empty, the host does the set-up
	Flags    uint64 // of clone(2)
	Rotation Rotation
}

// Rotation limits each of the files stdout and stderr to Size bytes. Files is how many full ones are kept, as stdout.1 and so on.
// The zero value sets no limit.
type Rotation struct {
	Size  uint64
	Files uint32
}

// HostRequest returns the request to start a guest.
func HostRequest(g Guest) Message { return Request(Host, encode(nil, &g, (*codec).guest)) }

// ParseGuest reads the body of Host.
func ParseGuest(b []byte) (Guest, error) { return decode(b, (*codec).guest) }

// Nesting is a container's place among others.
type Nesting struct {
	// Idle says that there is no command. mezzo-init keeps its rights, and ends when it's asked to send a signal.
	Idle bool
	// Visit runs the command in a container that is already set up, whose mount namespace is the last of JoinNamespaces. mezzo-init
	// stays out of its pid namespace. The start socket stays open, and the command is killed when the agent closes it.
	// If stdout and stderr are sockets, the command gets pipes that lead to them.
	Visit bool
	// Cgroup is the cgroup of version 2 for the command of a Visit. mezzo-init joins it only if it has much to copy, so tasks can't
	// starve it while it starts the command. With a Root, the command gets a cgroup namespace that starts there.
	Cgroup string
	// Note is what agents can Recall. It has secrets, so it's on no disk.
	Note string
	// ParentDir is the sandbox of the parent.
	ParentDir string
	// ParentMounts is the path of the parent's mount namespace, if SharedIPC means the parent's /dev/shm.
	ParentMounts string
}

// Streams describes the command's standard input and output.
type Streams struct {
	// Stdin makes the input a pipe.
	Stdin bool
	// Terminal makes all three a terminal of this size. Its output goes to stdout.
	Terminal      bool
	Rows, Columns uint32
	Rotation      Rotation
}

func (c *codec) guest(g *Guest) {
	c.str(&g.ID)
	c.str(&g.Program)
	c.uint(&g.Flags)
	c.rotation(&g.Rotation)
}

func (c *codec) rotation(r *Rotation) {
	c.uint(&r.Size)
	c.uint32(&r.Files)
}

func (c *codec) nesting(n *Nesting) {
	c.bool(&n.Idle)
	c.bool(&n.Visit)
	c.str(&n.Cgroup)
	c.str(&n.Note)
	c.str(&n.ParentDir)
	c.str(&n.ParentMounts)
}

func (c *codec) streams(s *Streams) {
	c.bool(&s.Stdin)
	c.bool(&s.Terminal)
	c.uint32(&s.Rows)
	c.uint32(&s.Columns)
	c.rotation(&s.Rotation)
}
