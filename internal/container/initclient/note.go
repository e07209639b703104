package initclient

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// noteVersion is the version of a note's format. Runtimes reject notes with a newer version, so increase it if an
// older runtime would misread a new note and start commands with too many privileges.
const noteVersion = 1

// maxNoted limits the bytes of text in a note, because the runtime rereads the note for every command.
const maxNoted = 256 << 10

// Texts holds strings of arbitrary bytes, encoded as base64. Plain JSON strings would corrupt some bytes, and expand others sixfold.
type Texts [][]byte

// newTexts converts the strings to Texts, and subtracts their size from *room. It returns nil if *room goes negative.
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
// mezzo-init keeps it. Newer releases must be able to read a Note, so don't rename any field, even in the initproto types it uses.
type Note struct {
	Version      int
	TooLarge     bool // the note was too large, so the fields below are empty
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

	// Memo holds opaque data for the agent. Older agents wrote the note themselves, and set the fields below instead of Memo.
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

// Probes converts the commands of checks to Probes. It returns an error if they're too large.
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

// ProbeAt returns the command of the check at index, including the check's extra environment variables.
func ProbeAt(all []Probe, index uint32) (isolator.Command, error) {
	if int(index) >= len(all) || len(all[index].Command) == 0 {
		return isolator.Command{}, errors.New("the container has no such check")
	}
	command := all[index].Command.Strings()
	return isolator.Command{Path: command[0], Args: command[1:], Env: all[index].Env.Strings()}, nil
}

// Encode adds env and checks to the note, and encodes it. If the result is too large, Encode returns an empty note
// marked TooLarge. Checks can't run from an empty note, so if there are any checks, Encode returns an error instead.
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
