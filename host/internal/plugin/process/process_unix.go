//go:build unix

package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

const (
	checkExecutable   = true
	terminationSignal = true
	// UnixSockets reports whether plugins listen on unix sockets. On other systems they use TCP, which requires TLS.
	UnixSockets = true
)

func openFile(path string) (*os.File, error) { return os.Open(path) }

// credentials are the IDs that a plugin runs with.
type credentials struct {
	uid, gid int
	// drop is set if they differ from the host's.
	drop bool
}

// credentials returns the IDs that the plugin runs with.
func (s Spec) credentials() (*credentials, error) {
	if s.User != Dynamic {
		return lookupCredentials(s.User, s.Group)
	}
	if s.Group != "" {
		return nil, fmt.Errorf("run as group %q: a dynamic user has its own group; remove group", s.Group)
	}
	if !HasDynamicUsers() {
		return lookupCredentials("", "")
	}
	if s.DynamicID == 0 {
		return nil, errors.New("run as a dynamic user: it has no ID")
	}
	return &credentials{uid: s.DynamicID, gid: s.DynamicID, drop: true}, nil
}

func lookupCredentials(userName, groupName string) (*credentials, error) {
	ctx := context.Background() // package nss has a timeout
	c := &credentials{uid: os.Geteuid(), gid: os.Getegid()}
	if userName != "" {
		u, err := nss.Lookup(ctx, userName)
		if _, number := strconv.Atoi(userName); err != nil && number == nil {
			u, err = nss.LookupID(ctx, userName)
		}
		if err != nil {
			return nil, fmt.Errorf("look up user %q: %w", userName, err)
		}
		c.uid, _ = strconv.Atoi(u.Uid)
		c.gid, _ = strconv.Atoi(u.Gid)
	}
	if groupName != "" {
		g, err := nss.LookupGroup(ctx, groupName)
		if _, number := strconv.Atoi(groupName); err != nil && number == nil {
			g, err = nss.LookupGroupID(ctx, groupName)
		}
		if err != nil {
			return nil, fmt.Errorf("look up group %q: %w", groupName, err)
		}
		c.gid, _ = strconv.Atoi(g.Gid)
	}
	c.drop = c.uid != os.Geteuid() || c.gid != os.Getegid()
	if c.drop && os.Geteuid() != 0 {
		return nil, fmt.Errorf("run as user %q, group %q: only root can change users; remove both to run the plugin as yourself", userName, groupName)
	}
	return c, nil
}

// apply sets the user, and puts the process into its own process group, without the host's supplementary groups.
func (c *credentials) apply(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if c.drop {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(c.uid), Gid: uint32(c.gid), Groups: []uint32{}}
	}
}

func (c *credentials) own(dir string) error {
	if !c.drop {
		return nil
	}
	if err := c.takeOver(dir); err != nil {
		return err
	}
	return os.Chown(dir, c.uid, c.gid)
}

// group is what gets killed together with a process: here its process group, which has the same ID.
type group struct{}

// start starts the program. A file that another thread of this process has just written can be busy for a moment,
// because a process that is being forked still has that thread's descriptor. So start tries several times.
func (group) start(cmd *exec.Cmd) error {
	for try := 0; ; try++ {
		err := cmd.Start()
		if !errors.Is(err, syscall.ETXTBSY) || try == 20 {
			return err
		}
		time.Sleep(5 * time.Millisecond)
		again := *cmd
		*cmd = exec.Cmd{Path: again.Path, Args: again.Args, Env: again.Env, Stdin: again.Stdin, Stdout: again.Stdout,
			Stderr: again.Stderr, ExtraFiles: again.ExtraFiles, SysProcAttr: again.SysProcAttr}
	}
}

func (group) signal(process *os.Process, kill bool) error {
	signal := syscall.SIGTERM
	if kill {
		signal = syscall.SIGKILL
	}
	err := syscall.Kill(-process.Pid, signal)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

func (group) close() {}

// killedBySystem reports whether the process was killed by SIGKILL.
func killedBySystem(s *os.ProcessState) bool {
	status, ok := s.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}
