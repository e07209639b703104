//go:build linux

package first

import (
	"encoding/json"
	"syscall"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// MaxMessage is the size limit for messages from the plugin and from a container's holder process.
const MaxMessage = 16 << 20

// Started is what the first process writes once the command is running and can receive signals.
const Started = "started"

// Command is the first message. If Input is set, a socket with the command's input is attached.
type Command struct {
	Program Program
	Input   bool
	Size    *isolator.Terminal // nil without a terminal
	Groups  []uint32           // the allowed groups; if this process is in any other group, the command doesn't run
	Dir     string             // if set, the first process changes to this directory with the user's own rights
	InImage bool               // the runtime entered the working directory as root, so check the user's access

	Rotation isolator.Rotation
	Sandbox  string // the sandbox's path inside the container

	// Rlimits are keyed by names like RLIMIT_CORE. The first process sets them, so that they don't apply to the runtime's own setup.
	Rlimits map[string]syscall.Rlimit

	// Idle means that there's no command to run. The first process then exits on any signal.
	Idle bool
	// GuessGrace is for agents that don't say which signal starts a grace period. If it's set, the grace period starts on
	// SIGTERM, or on any signal that kills the command.
	GuessGrace bool
	// Visit is set if the runtime started this process in an already running container, just to run this Visit.
	Visit *Visit
}

// Message is any message after the initial Command. It applies to the container's main command, or to an additional command (a [Visit]).
type Message struct {
	Visit       *Visit
	Size        *isolator.Terminal
	Signal      syscall.Signal
	Grace, Told bool // see isolator.SignalRequest
}

// Visit is an additional command in a running container. Its attached files are, in order: a control connection, stdout
// and stderr (except for a check), and stdin (if Input is set). The caller can send a Message over the connection, and
// gets an [Answer] when the command starts and when it ends. Closing the connection kills the command.
type Visit struct {
	Program Program
	Input   bool
	Size    *isolator.Terminal
	Check   bool // true for a check, whose output goes to the container's stderr
	Quiet   bool // true if a check's output should be discarded
}

// Answer reports that the command of a [Visit] has started, has ended, or couldn't be run.
type Answer struct {
	Error  string             `json:",omitempty"` // why the command wasn't run
	Status syscall.WaitStatus `json:",omitempty"`
}

// Program is a command. Its JSON encoding preserves bytes that aren't valid UTF-8.
type Program isolator.Command

// MarshalJSON encodes the path, the arguments and the environment as three lists.
func (p Program) MarshalJSON() ([]byte, error) {
	var lists [3][][]byte
	for i, list := range [][]string{{p.Path}, p.Args, p.Env} {
		for _, text := range list {
			lists[i] = append(lists[i], []byte(text))
		}
	}
	return json.Marshal(lists)
}

// UnmarshalJSON is the reverse of MarshalJSON.
func (p *Program) UnmarshalJSON(text []byte) error {
	var lists [3][][]byte
	err := json.Unmarshal(text, &lists)
	var paths []string
	for i, list := range []*[]string{&paths, &p.Args, &p.Env} {
		for _, b := range lists[i] {
			*list = append(*list, string(b))
		}
	}
	if len(paths) > 0 {
		p.Path = paths[0]
	}
	return err
}
