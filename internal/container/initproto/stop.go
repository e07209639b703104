package initproto

// Requests that were added in version 5.
const (
	// Stop starts the grace period of the container or of a guest. The body is a Stopping. After a Stop, mezzo-init
	// doesn't record the command's exit until all other processes have ended too. To cut that wait short, send SIGKILL
	// (for a guest, send a Sweep request). A second Stop does nothing.
	Stop = 8
	// QuietProbe is Probe, but the command's output is discarded.
	QuietProbe = 9
)

// Stopping says what to stop, and how. Its encoding never changes.
type Stopping struct {
	Guest  string // the guest to stop, or empty for the container itself
	Signal uint32
	// Told means that the command was already told to stop. The signal then goes only to the processes that the command leaves behind.
	Told bool
}

// StopRequest returns the request to start a grace period.
func StopRequest(s Stopping) Message {
	return Message{Version: 5, Kind: Stop, Body: encode(nil, &s, (*codec).stopping)}
}

// ParseStopping reads the body of Stop.
func ParseStopping(b []byte) (Stopping, error) { return decode(b, (*codec).stopping) }

func (c *codec) stopping(s *Stopping) {
	c.str(&s.Guest)
	c.uint32(&s.Signal)
	c.bool(&s.Told)
}

// QuietProbeRequest returns the request to run a probe without output.
func QuietProbeRequest(index uint32) Message { return withNumber(5, QuietProbe, index) }
