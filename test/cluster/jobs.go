//go:build linux

package cluster

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
)

// Jobs is a job scheduler's process.
type Jobs struct {
	*Daemon
	Address string // of the API
	DataDir string
	Config  string // the configuration file's path
}

// NewJobs configures a job scheduler with more settings, which must include a team. It stops when the test ends.
func (c *Cluster) NewJobs(settings string) *Jobs {
	dir := c.T.TempDir()
	s := &Jobs{Address: FreeAddress(c.T), DataDir: filepath.Join(dir, "data")}
	masters := cmp.Or(strings.Join(c.masters, `", "`), c.Address)
	s.Config = Write(c.T, dir, "jobs.hcl", fmt.Sprintf("data_dir = %q\nlisten = %q\nmasters = [\"%s\"]\n%s\n", s.DataDir, s.Address, masters, settings))
	s.Daemon = NewDaemon(c.T, "jobs", dir, "job", "scheduler", s.Config)
	c.T.Cleanup(func() {
		if s.Running() {
			s.End(syscall.SIGTERM)
		}
	})
	return s
}

// StartJobs starts a job scheduler whose tasks run as root, and waits until it has subscribed.
func (c *Cluster) StartJobs() *Jobs {
	c.T.Helper()
	s := c.NewJobs(`team "default" { user = "root" }`)
	s.Start()
	s.AwaitLog("msg=subscribed")
	return s
}

// AwaitLog waits until the scheduler has logged a text.
func (s *Jobs) AwaitLog(text string) {
	s.T.Helper()
	Eventually(s.T, "the job scheduler's log", func() error {
		if !strings.Contains(s.Output(), text) {
			return fmt.Errorf("it doesn't say %q", text)
		}
		return nil
	})
}
