package launcher

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// temporaryFolders returns the folder with the temporary files of all containers. Only root can enter it.
func (c *Config) temporaryFolders() string {
	return filepath.Join(cmp.Or(c.WorkDir, c.RuntimeDir), "temporary")
}

// prepareTemporary creates the folder for a container's own /tmp. It's outside the sandbox, so the task can't replace it with a symlink.
func (l *Launcher) prepareTemporary(_ context.Context, c *container, plan *merged) error {
	if !l.config.Privileges.PrivateFiles || !l.config.Namespaces || plan.owner == nil || c.spec.Image != nil {
		return nil
	}
	plan.temporary = filepath.Join(l.config.temporaryFolders(), c.id)
	return os.MkdirAll(plan.temporary, 0o700)
}

func (l *Launcher) removeTemporary(c *container) error {
	return trash.Remove(l.config.temporaryFolders(), filepath.Join(l.config.temporaryFolders(), c.id))
}

// addTemporary tells the runtime about the container's own /tmp. A shared /tmp would leak files, because all teams share the user "nobody".
func (l *Launcher) addTemporary(c *isolator.Confinement, s *containerizer.Spec, m *merged) {
	if m.temporary == "" {
		return
	}
	c.Temporary, c.ReadOnlyMachine = m.temporary, c.UID == nobody
	c.Kept = []string{filepath.Dir(l.config.InitPath), s.Sandbox}
	if s.Socket != "" {
		c.Kept = append(c.Kept, filepath.Dir(s.Socket))
	}
}
