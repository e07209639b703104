package launcher

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// noteVersion is the version of a note's format. Increase it if an older agent would start commands with too many rights.
const noteVersion = 1

// note says how to start another command like a container's own. It has secrets, so only mezzo-init keeps it. Newer releases read
// it: don't rename fields, also not those of initproto's types.
type note struct {
	Version      int
	TooLarge     bool // the rest is missing
	Env          texts
	Dir          string
	Probes       []notedProbe // of a guest
	User         string
	ImageUser    bool // User has yet to be looked up in the image, as in the notes of older releases
	Trust        containerizer.Trust
	Home         string // the default for HOME
	SwitchUser   bool
	UID, GID     uint32
	Groups       []uint32
	ExtraGroups  []uint32 // from isolators
	Rlimits      []initproto.Rlimit
	Capabilities *initproto.Capabilities
	NoNewPrivs   bool
	Seccomp      []byte
	Users        *initproto.Users
	OwnRoot      bool
	TasksFiles   []string
	Unified      string

	NoUserNamespaces bool
	Unconfined       bool // the task asked for no seccomp profile
}

// maxNoted is how many bytes of text a note can have. The agent reads it again for every command.
const maxNoted = 256 << 10

var errTooLarge = errors.New("the container's environment and checks have more than 256 KiB: put large values into files")

// notedProbe is a probe's program followed by its argument vector, and the variables that it adds.
type notedProbe struct{ Command, Env texts }

// probe returns the command of a probe.
func (n *note) probe(index int) (initproto.Hook, error) {
	if index >= len(n.Probes) || len(n.Probes[index].Command) == 0 {
		return initproto.Hook{}, errors.New("the container has no such check")
	}
	command, env := n.Probes[index].Command.strings(), append(n.Env.strings(), n.Probes[index].Env.strings()...)
	return initproto.Hook{Path: command[0], Args: command[1:], Env: containerizer.WithVariables(env, nil)}, nil
}

// texts are strings with any bytes. As strings, JSON would change some bytes, and make others six times as long.
type texts [][]byte

// newTexts subtracts their size from room, and stops once that's negative.
func newTexts(list []string, room *int) (t texts) {
	const overhead = 8
	for _, s := range list {
		if *room -= len(s) + overhead; *room < 0 {
			return nil
		}
		t = append(t, []byte(s))
	}
	return t
}

func (t texts) strings() (list []string) {
	for _, b := range t {
		list = append(list, string(b))
	}
	return list
}

func newNote(p *initproto.Plan, m *merged, s *containerizer.Spec, guest bool) (string, error) {
	n := note{
		Version: noteVersion, Dir: p.Dir, User: s.User, Trust: m.trust, Home: m.defaultHome(s.Sandbox),
		SwitchUser: p.SwitchUser, UID: p.UID, GID: p.GID, Groups: p.Groups, ExtraGroups: m.AdditionalGIDs,
		Rlimits: p.Rlimits, Capabilities: p.Capabilities, NoNewPrivs: p.NoNewPrivs, Seccomp: []byte(p.Seccomp), Users: p.Users,
		TasksFiles: m.tasksFiles, Unified: m.unified, NoUserNamespaces: p.NoUserNamespaces, Unconfined: s.Linux.Unconfined,
	}
	if p.Root != nil {
		n.OwnRoot, n.Dir = true, p.Root.Dir
	}
	room := maxNoted - len(n.Dir) - len(n.User) - len(n.Home) - 64*len(n.Rlimits)
	n.Env = newTexts(p.Env, &room)
	checked := guest && len(p.Probes) > 0
	for i := 0; checked && i < len(p.Probes); i++ {
		n.Probes = append(n.Probes, notedProbe{
			Command: newTexts(append([]string{p.Probes[i].Path}, p.Probes[i].Args...), &room),
			Env:     newTexts(containerizer.WithVariables(nil, s.Probes[i].Command.Environment), &room),
		})
	}
	if room < 0 {
		if checked {
			return "", fmt.Errorf("run checks of type COMMAND: %w", errTooLarge)
		}
		n = note{Version: noteVersion, TooLarge: true}
	}
	b, err := json.Marshal(n)
	return string(b), err
}

// setUser replaces the user. h is the container's.
func (n *note) setUser(a account, h heritage) {
	n.SwitchUser, n.UID, n.GID, n.Groups, n.Home = false, 0, 0, nil, cmp.Or(a.home, h.Inside)
	if a.ids != nil {
		n.SwitchUser, n.UID, n.GID, n.Groups = true, a.ids.UID, a.ids.GID, slices.Concat(a.ids.Groups, n.ExtraGroups)
	}
}

// check returns an error if this agent can't use the note.
func (n *note) check() error {
	if n.Version > noteVersion {
		return errors.New("a newer release of mezzo started it")
	} else if n.TooLarge {
		return errTooLarge
	}
	return nil
}
