package launcher

import (
	"os"
	"path/filepath"
)

// On Windows, all tasks run as the agent's user.

func (*Launcher) handOver(string, []attachment) error      { return nil }
func (*Launcher) shareWithGroup(*container, *merged) error { return nil }

// mountInto makes a volume's junction in the sandbox of a running container, unless it's there.
func (l *Launcher) mountInto(c *container, a attachment) error {
	path := filepath.Join(c.recorded().Heritage.Sandbox, a.Path)
	has, _ := os.Stat(path) // if it's missing, it's not the same
	if want, err := os.Stat(a.Source); err != nil || os.SameFile(has, want) {
		return err
	}
	return l.link(c, path, a.Source)
}

func (*Launcher) unmountFrom(c *container, a attachment) error {
	return removeJunctions([]string{filepath.Join(c.recorded().Heritage.Sandbox, a.Path)})
}
