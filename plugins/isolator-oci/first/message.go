//go:build linux

package first

import (
	"encoding/json"
	"syscall"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// MaxMessage limits the messages of the plugin and of holders.
const MaxMessage = 16 << 20

// Started is what the first process writes when the command runs, and signals reach it.
const Started = "started"

// Command is the first message. With Input, a socket comes with it, which has the command's input.
type Command struct {
	Program Program
	Input   bool
	Size    *isolator.Terminal // nil without a terminal
	Groups  []uint32           // the command doesn't run if this process is in any other group
	Dir     string             // entered with the user's own rights, unless it's empty
	InImage bool               // the runtime has entered the working directory as root, so it has to be checked

	Rotation isolator.Rotation
	Sandbox  string // where the container sees it

	// Rlimits are set last, because a runtime would also apply them to its own work as root. The keys are names such as RLIMIT_CORE.
	Rlimits map[string]syscall.Rlimit

	// Idle says that there is no command. The process ends with any signal.
	Idle bool
	// GuessGrace is for agents that don't say which signal starts a grace period. SIGTERM then does, as does any that kills the command.
	GuessGrace bool
	// Visit is set if the runtime has started this process in a running container, only for that visit.
	Visit *Visit
}

// Message is any message after the first, for the container's command or for a visit's command.
type Message struct {
	Visit       *Visit
	Size        *isolator.Terminal
	Signal      syscall.Signal
	Grace, Told bool // see isolator.SignalRequest
}

// Visit is another command. These files come with it: a connection, its stdout and stderr unless it's a check, and its input if it has any.
// The connection takes messages, and gets an [Answer] when the command has started and when it has ended. Closing it kills the command.
type Visit struct {
	Program Program
	Input   bool
	Size    *isolator.Terminal
	Check   bool // the output goes to the container's stderr
	Quiet   bool // or nowhere
}

// Answer reports a visit's progress.
type Answer struct {
	Error  string             `json:",omitempty"` // nothing was run
	Status syscall.WaitStatus `json:",omitempty"`
}

// Program is a command whose JSON keeps bytes that aren't UTF-8.
type Program isolator.Command

// MarshalJSON returns the path, the arguments and the variables as three lists.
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
