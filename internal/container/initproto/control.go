package initproto

// The control socket is how agents reach mezzo-init while the command runs. An agent connects, sends one request and receives
// one reply; then mezzo-init closes the connection. Both are messages: "MZ", a version, a kind, the length of the body as four
// bytes, and the body. This format never changes.
//
// New requests get new kinds and increase ControlVersion, because mezzo-init may be older or newer than the agent that connects.
// A request carries the version that introduced it. A mezzo-init that is older replies Unsupported, and every reply carries the
// version of the mezzo-init that sends it.

// ControlVersion is the latest version of the requests on the control socket.
const ControlVersion = 6

const (
	// MessageHeaderLen is the length of a message without its body.
	MessageHeaderLen = 8
	// MaxMessage is the maximum length of a message's body.
	MaxMessage = 4096
)

// Signal asks mezzo-init to send a signal to the command's process group. The body is the signal's number as four bytes. It's
// been there since version 1.
const Signal = 1

// Probe asks mezzo-init to run one of the plan's Probes. The body is its index as four bytes. The reply comes when the
// command has ended, with its wait status as four bytes. If the agent closes the connection before, mezzo-init kills the
// command's process group. It's been there since version 2.
const Probe = 2

// Kinds of replies.
const (
	// Done says that mezzo-init did what the request asked for.
	Done = 1
	// Failed says that it couldn't. The body is the reason.
	Failed = 2
	// Unsupported says that it doesn't know the request.
	Unsupported = 3
)

// Message is a request or a reply on the control socket.
type Message struct {
	Version, Kind byte
	Body          []byte
}

// SignalRequest returns the request to send a signal.
func SignalRequest(signal uint32) Message { return withNumber(1, Signal, signal) }

// ProbeRequest returns the request to run a probe.
func ProbeRequest(index uint32) Message { return withNumber(2, Probe, index) }

// ProbeReply returns the reply that says how a probe has ended.
func ProbeReply(waitStatus uint32) Message { return withNumber(ControlVersion, Done, waitStatus) }

func withNumber(version, kind byte, n uint32) Message {
	m := Message{Version: version, Kind: kind, Body: make([]byte, 4)}
	putUint32(m.Body, n)
	return m
}

// Number returns the number in the body, or 0 if it's malformed.
func (m *Message) Number() uint32 {
	if len(m.Body) != 4 {
		return 0
	}
	return getUint32(m.Body)
}

// AppendMessage appends a message.
func AppendMessage(dst []byte, m Message) []byte {
	dst = append(dst, 'M', 'Z', m.Version, m.Kind, 0, 0, 0, 0)
	putUint32(dst[len(dst)-4:], uint32(len(m.Body))) //nolint:gosec // at most MaxMessage
	return append(dst, m.Body...)
}

// ReadMessage reads a message. read fills its argument, like io.ReadFull.
func ReadMessage(read func([]byte) error) (Message, error) {
	var header [MessageHeaderLen]byte
	if err := read(header[:]); err != nil {
		return Message{}, err
	}
	n := getUint32(header[4:])
	if header[0] != 'M' || header[1] != 'Z' || n > MaxMessage {
		return Message{}, errMalformed
	}
	m := Message{Version: header[2], Kind: header[3], Body: make([]byte, n)}
	return m, read(m.Body)
}
