package containerizer

import "time"

// ProbeKind is how a probe looks at a container.
type ProbeKind uint8

// The kinds of probes.
const (
	// ProbeCommand runs a command in the container, with the user, the rights and the limits of the container's own.
	ProbeCommand ProbeKind = iota + 1
	// ProbeHTTP sends a GET request to the container's loopback address.
	ProbeHTTP
	// ProbeTCP connects to the container's loopback address.
	ProbeTCP
)

// Probe is one attempt of a check or a health check.
type Probe struct {
	// Index is its place in Spec.Probes.
	Index int
	Kind  ProbeKind
	// Command counts only in Spec.Probes. It may have secrets, so from then on only the container keeps it. Its
	// variables are added to those of the container's command.
	Command Command
	Port    uint16
	Path    string // empty, or with a leading slash
	TLS     bool   // any certificate is accepted
	IPv6    bool
	// Host is the agent's name or address, if the probe goes to the address where clients find the container instead of to its loopback address.
	Host string
	// Local keeps the probe on this machine even if Host isn't one of its addresses, as behind NAT.
	Local   bool
	Timeout time.Duration // 0 for none
	Quiet   bool          // the command's output is discarded
	// KeepOutput asks for Probed.Output.
	KeepOutput bool
}

// ImageCheck says when to run the probe for an image's HEALTHCHECK, which comes after those of Spec.Probes. It's stored in checkpoints.
type ImageCheck struct {
	Interval    time.Duration `json:"interval"`
	Timeout     time.Duration `json:"timeout"`
	StartPeriod time.Duration `json:"start_period,omitempty"`
	Retries     uint32        `json:"retries"`
}

// ProbeOutcome is how a probe ended.
type ProbeOutcome uint8

// The outcomes of probes.
const (
	// ProbeAnswered means that the command has ended, the server has responded, or the connection was accepted.
	ProbeAnswered ProbeOutcome = iota
	// ProbeFailed means that there's no answer, for example because nothing listens on the port.
	ProbeFailed
	// ProbeTimedOut means that there was no answer in time. A command was killed.
	ProbeTimedOut
	// ProbeSkipped says nothing about the container's health: it's ending, or the agent couldn't look.
	ProbeSkipped
)

// Probed reports the result of a probe.
type Probed struct {
	ID      string
	Index   int
	Outcome ProbeOutcome
	// Status is the answer: a command's raw wait status, or an HTTP status code.
	Status int
	// Message says why there's no answer. It never quotes what a server has sent.
	Message string
	// Output is the end of what a failed command has printed, if the runtime can tell.
	Output string
	// OutputLost is set if Output is empty whatever the command has printed.
	OutputLost bool
}

// Container returns the container's id.
func (e Probed) Container() string { return e.ID }
