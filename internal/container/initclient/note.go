package initclient

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// noteVersion is the version of a note's format. Increase it if an older runtime would start commands with too many rights.
const noteVersion = 1

// maxNoted limits the bytes of text in a note, because the runtime rereads the note for every command.
const maxNoted = 256 << 10

// Texts are strings of arbitrary bytes, stored as base64. As JSON strings, some bytes would change, and others would grow sixfold.
type Texts [][]byte

// newTexts converts list, and subtracts its size from room. It returns nil once room is negative.
func newTexts(list []string, room *int) (t Texts) {
	const overhead = 8
	for _, s := range list {
		if *room -= len(s) + overhead; *room < 0 {
			return nil
		}
		t = append(t, []byte(s))
	}
	return t
}

// Strings returns the strings.
func (t Texts) Strings() (list []string) {
	for _, b := range t {
		list = append(list, string(b))
	}
	return list
}

// check returns an error if this release can't use the note.
func (n *Note) check() error {
	if n.Version > noteVersion {
		return errors.New("a newer release of mezzo started it")
	} else if n.TooLarge {
		return errTooLarge
	}
	return nil
}

var errTooLarge = errors.New("the container's environment and checks have more than 256 KiB: put large values into files")

// Note describes how to start another command with the same settings as a container's own command. It contains secrets, so only
// mezzo-init keeps it. Newer releases read it: don't rename its fields, or the fields of the initproto types in it.
type Note struct {
	Version      int
	TooLarge     bool // the rest is missing
	Env          Texts
	Dir          string
	Probes       []Probe // empty if mezzo-init runs the checks
	SwitchUser   bool
	UID, GID     uint32
	Groups       []uint32
	Rlimits      []initproto.Rlimit
	Capabilities *initproto.Capabilities
	NoNewPrivs   bool
	Seccomp      []byte
	Users        *initproto.Users
	OwnRoot      bool
	TasksFiles   []string
	Unified      string

	NoUserNamespaces bool

	// Memo is the agent's data. Notes that an agent wrote itself have the fields below instead.
	Memo        []byte   `json:",omitempty"`
	User        string   `json:",omitempty"`
	ImageUser   bool     `json:",omitempty"`
	Trust       uint8    `json:",omitempty"`
	Home        string   `json:",omitempty"`
	ExtraGroups []uint32 `json:",omitempty"`
	Unconfined  bool     `json:",omitempty"`
}

// Probe is a check's command: the program followed by its argument vector, and the check's extra environment variables.
type Probe struct{ Command, Env Texts }

// Probes encodes the commands of checks, unless they're too large.
func Probes(checks []isolator.Command) ([]Probe, error) {
	room := maxNoted
	return newProbes(checks, &room)
}

func newProbes(checks []isolator.Command, room *int) (all []Probe, _ error) {
	for _, c := range checks {
		var p Probe
		if len(c.Args) > 0 {
			p = Probe{Command: newTexts(append([]string{c.Path}, c.Args...), room), Env: newTexts(c.Env, room)}
		}
		if all = append(all, p); *room < 0 {
			return nil, fmt.Errorf("run checks of type COMMAND: %w", errTooLarge)
		}
	}
	return all, nil
}

// ProbeAt returns the command of a check, with the variables that it adds.
func ProbeAt(all []Probe, index uint32) (isolator.Command, error) {
	if int(index) >= len(all) || len(all[index].Command) == 0 {
		return isolator.Command{}, errors.New("the container has no such check")
	}
	command := all[index].Command.Strings()
	return isolator.Command{Path: command[0], Args: command[1:], Env: all[index].Env.Strings()}, nil
}

// Encode adds env and checks to the note and encodes it. An oversized note is stored as TooLarge. If it has checks, Encode fails instead.
func (n Note) Encode(env []string, checks []isolator.Command) (_ string, err error) {
	room := maxNoted - len(n.Dir) - len(n.Memo) - 64*len(n.Rlimits)
	n.Version, n.Env = noteVersion, newTexts(env, &room)
	if n.Probes, err = newProbes(checks, &room); err != nil {
		return "", err
	}
	if room < 0 {
		n = Note{Version: noteVersion, TooLarge: true}
	}
	b, err := json.Marshal(n)
	return string(b), err
}

// DecodeNote is the reverse of Encode.
func DecodeNote(text []byte) (*Note, error) {
	n := &Note{}
	if err := json.Unmarshal(text, n); err != nil {
		return nil, err
	}
	return n, n.check()
}
