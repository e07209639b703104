//go:build linux

package keeper

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

// Command is a [Runner] that runs a command as a plain process. The holder is the container's first process. Output is appended
// to the files stdout and stderr in Dir, which must exist.
type Command struct {
	Path      string // looked up in the PATH of Env if it has no slash
	Args, Env []string
	Dir       string
	User      string   // empty for the plugin's user
	Groups    []uint32 // in addition to the user's groups
	Rlimits   []isolator.Rlimit
	Cgroups   []string // folders whose cgroup.procs the holder joins
	Hidden    []string // folders that the command doesn't see, except for Dir; see [isolator.Confinement]

	cmd *exec.Cmd
}

// Create does everything that comes before the command.
func (c *Command) Create() (pid int, err error) {
	if err := hide(c.Hidden, c.Dir); err != nil {
		return 0, err
	}
	if c.cmd, err = c.command(); err != nil {
		return 0, err
	}
	if err := Join(c.Cgroups); err != nil {
		return 0, err
	}
	for _, l := range c.Rlimits {
		number, known := rlimits[l.Type]
		if !known {
			return 0, fmt.Errorf("unknown limit %s", l.Type)
		}
		if err := syscall.Setrlimit(number, &syscall.Rlimit{Cur: l.Soft, Max: l.Hard}); err != nil {
			return 0, fmt.Errorf("set %s: %w", l.Type, err)
		}
	}
	return os.Getpid(), nil
}

// Join puts the current process into cgroups, which are given as folders.
func Join(cgroups []string) error {
	for _, folder := range cgroups {
		if err := os.WriteFile(filepath.Join(folder, "cgroup.procs"), []byte(strconv.Itoa(os.Getpid())), 0); err != nil {
			return fmt.Errorf("join a cgroup: %w", err)
		}
	}
	return nil
}

var rlimits = map[string]int{
	"RLIMIT_AS": syscall.RLIMIT_AS, "RLIMIT_CORE": syscall.RLIMIT_CORE, "RLIMIT_CPU": syscall.RLIMIT_CPU,
	"RLIMIT_DATA": syscall.RLIMIT_DATA, "RLIMIT_FSIZE": syscall.RLIMIT_FSIZE, "RLIMIT_NOFILE": syscall.RLIMIT_NOFILE,
	"RLIMIT_STACK": syscall.RLIMIT_STACK,
}

// command returns the container's command, which gets its own process group.
func (c *Command) command() (*exec.Cmd, error) {
	cmd := &exec.Cmd{Args: c.Args, Env: c.Env, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	// Change the directory now: the command's user may have no access to the folders above.
	err := os.Chdir(c.Dir)
	if err != nil {
		return nil, err
	}
	if cmd.SysProcAttr.Credential, err = credential(c.User, c.Groups); err != nil {
		return nil, err
	}
	for _, v := range c.Env {
		if path, ok := strings.CutPrefix(v, "PATH="); ok {
			os.Setenv("PATH", path)
		}
	}
	cmd.Path = c.Path
	if found, err := exec.LookPath(c.Path); err == nil {
		cmd.Path = found
	}
	const flags = os.O_WRONLY | os.O_APPEND | syscall.O_NOFOLLOW
	if cmd.Stdout, err = os.OpenFile(filepath.Join(c.Dir, "stdout"), flags, 0); err != nil {
		return nil, err
	}
	if cmd.Stderr, err = os.OpenFile(filepath.Join(c.Dir, "stderr"), flags, 0); err != nil {
		return nil, err
	}
	return cmd, nil
}

// credential returns the IDs of the named user, or of the current one, with additional groups.
func credential(name string, groups []uint32) (*syscall.Credential, error) {
	if name == "" && len(groups) == 0 {
		return nil, nil //nolint:nilnil // keep the current user
	}
	u, err := nss.Current()
	if name != "" {
		u, err = nss.Lookup(context.Background(), name)
	}
	if err != nil {
		return nil, err
	}
	own, err := nss.GroupIDs(context.Background(), u)
	if err != nil {
		return nil, err
	}
	c := &syscall.Credential{}
	for _, id := range append([]string{u.Uid, u.Gid}, own...) {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, err
		}
		c.Groups = append(c.Groups, uint32(n))
	}
	c.Uid, c.Gid, c.Groups = c.Groups[0], c.Groups[1], append(c.Groups[2:], groups...)
	return c, nil
}

// Start runs the command. If that's impossible, the reason goes to the command's standard error, and its exit status is 127.
func (c *Command) Start() error {
	if err := c.cmd.Start(); err != nil {
		fmt.Fprintln(c.cmd.Stderr, err)
	}
	return nil
}

// Wait kills what the command has left in its session.
func (c *Command) Wait() isolator.ExitStatus {
	if c.cmd.Process == nil {
		return isolator.ExitStatus{Code: 127, Known: true}
	}
	_ = c.cmd.Wait() // ProcessState has the result
	if self, err := processOf(os.Getpid()); err == nil {
		self.killSession(context.Background(), self.pid)
	}
	return StatusOf(c.cmd.ProcessState.Sys().(syscall.WaitStatus))
}

// StatusOf converts the status of a process that has ended.
func StatusOf(s syscall.WaitStatus) isolator.ExitStatus {
	if s.Signaled() {
		return isolator.ExitStatus{Signal: int(s.Signal()), Known: true}
	}
	return isolator.ExitStatus{Code: uint32(s.ExitStatus()), Known: true}
}

// Signal sends a signal to the command's process group.
func (c *Command) Signal(s syscall.Signal) {
	// Wait can take long after the command has ended, and another process group may reuse the ID by then.
	if c.cmd.Process != nil && c.cmd.Process.Signal(syscall.Signal(0)) == nil {
		_ = syscall.Kill(-c.cmd.Process.Pid, s) // fails if it has ended
	}
}
