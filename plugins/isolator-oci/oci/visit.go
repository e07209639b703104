//go:build linux

package oci

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cyphar/filepath-securejoin/pathrs-lite"
	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/history"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/plugins/internal/callfilter"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// visit is a request to run an exec session or a check in a container. Program.Env is added to the container's own environment.
type visit struct {
	first.Visit
	Index    uint32 // which of the container's checks to run
	Identity *isolator.Identity
}

// visit starts an additional command with the given files; see [first.Visit]. If the command needs the same rights as
// the container's first process, that process starts it. Otherwise, the runtime starts it.
func (c *Container) visit(v visit, files []first.Socket) error {
	if v.Check {
		if int(v.Index) >= len(c.Checks) || c.Checks[v.Index].Path == "" {
			return errors.New("the container has no such check")
		}
		v.Program = c.Checks[v.Index]
	}
	env, process := slices.Clone(c.Command.Program.Env), *c.Spec.Process
	if who := v.Identity; who != nil {
		if i := slices.Index(env, "HOME="+who.FormerHome); i >= 0 {
			env[i] = "HOME=" + who.Home
		}
		other, err := processOf(isolator.Confinement{UID: who.UID, GID: who.GID, GIDs: who.GIDs, Capabilities: cmp.Or(who.Capabilities, c.Capabilities)}, "")
		if err != nil {
			return err
		}
		process.User, process.Capabilities, process.NoNewPrivileges = other.User, other.Capabilities, who.NoNewPrivileges
	}
	v.Program.Env = history.Disable(withVariables(env, v.Program.Env))
	same := sameRights(&process, c.Spec.Process)
	if c.Heritage.Traces && (!v.Check || !same) {
		return errors.New("no other command can be run in a container with CAP_SYS_PTRACE, which could take over the process that starts it")
	}
	if same {
		return c.conn.Send(first.Message{Visit: &v.Visit}, files...)
	}
	return c.visitAs(process, v, files)
}

func withVariables(env, added []string) []string {
	names := map[string]bool{}
	for _, v := range added {
		name, _, _ := strings.Cut(v, "=")
		names[name] = true
	}
	return append(slices.DeleteFunc(env, func(v string) bool { name, _, _ := strings.Cut(v, "="); return names[name] }), added...)
}

// sameRights reports whether two processes have the same settings. It compares their JSON, so an empty list equals a missing list.
func sameRights(a, b *specs.Process) bool {
	one, _ := json.Marshal(a) // plain data always marshals
	other, _ := json.Marshal(b)
	return slices.Equal(one, other)
}

// visitAs runs a command whose rights differ from the container's. The runtime starts another first process, which has those rights.
func (c *Container) visitAs(process specs.Process, v visit, files []first.Socket) error {
	if v.Check && !v.Quiet { // run the check like a session, because the runtime would chown an inherited stderr to the check's user
		log, err := plainfile.OpenOwn(filepath.Join(c.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
		if v.Check, v.Quiet = false, err != nil; err == nil {
			defer first.Close(log)
			files = append(files, log, log)
		}
	}
	var forbidden callfilter.Calls
	if c.Root.UID != 0 || process.User.UID != 0 {
		forbidden = forUsers
	}
	if v.Identity.NoUserNamespaces {
		forbidden |= callfilter.UserNamespaces | callfilter.Counters
	}
	// The runtime enters the working directory as root, and the container could replace its path with a symlink. So use
	// the first process's working directory, which the container can't change.
	process.Cwd = fmt.Sprintf("/proc/%d/cwd", c.firstInside())
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer first.Close(ours)
	err = c.exec(process, theirs, forbidden)
	first.Close(theirs)
	command := first.Command{Groups: append([]uint32{process.User.GID}, process.User.AdditionalGids...), Rlimits: c.Command.Rlimits, Visit: &v.Visit}
	if err == nil {
		err = (&first.Conn{Socket: ours}).Send(command, files...)
	}
	if err != nil {
		return c.Runtime.failure("exec", err, "")
	}
	return nil
}

// firstInside returns the first process's PID as seen from inside the container.
func (c *Container) firstInside() uint64 {
	if p, err := procfs.NewProc(c.first); err == nil && c.SharedPID {
		if status, err := p.NewStatus(); err == nil && len(status.NSpids) > 0 {
			return status.NSpids[len(status.NSpids)-1]
		}
	}
	return 1
}

// exec runs the runtime's exec command. It tolerates a lost exit status, because Wait may reap the runtime's process first.
func (c *Container) exec(process specs.Process, stdin *os.File, forbidden callfilter.Calls) error {
	const patience = 10 * time.Second // the runtime can hang reading /etc/passwd, which the container can replace with a pipe
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	description, err := os.CreateTemp(c.Folder, "process-")
	if err != nil {
		return err
	}
	defer os.Remove(description.Name()) //nolint:errcheck // if this fails, Cleanup removes the file
	if err := errors.Join(json.NewEncoder(description).Encode(process), description.Close()); err != nil {
		return err
	}
	_ = os.Truncate(c.Runtime.Log, 0)  // the log may not exist
	pid := description.Name() + ".pid" // some versions of runsc can't detach without a PID file
	defer os.Remove(pid)               //nolint:errcheck // if this fails, Cleanup removes the file
	cmd := c.Runtime.command(ctx, "exec", "--detach", "--pid-file", pid, "--process", description.Name(), c.Runtime.ID)
	cmd.Path, cmd.Stdin = "/proc/self/exe", stdin
	cmd.Args = append([]string{"isolator-oci", restrictArgument, c.score, strconv.Itoa(int(forbidden))}, cmd.Args...)
	done := make(chan error)
	go func() { done <- cmd.Run() }()
	for { // exec runs no OCI hooks (see moveEarly), so keep moving new processes from the runtime's unlimited cgroups to the container's
		select {
		case <-time.After(5 * time.Millisecond):
			_ = c.Runtime.move(c.Cgroups) // the final call below reports any error
		case err := <-done:
			if errors.Is(err, unix.ECHILD) {
				err = nil
			}
			return cmp.Or(ctx.Err(), err, c.Runtime.move(c.Cgroups))
		}
	}
}

// inspect reads the container's /etc/passwd and /etc/group. It reads through c.files, a view of the root without /dev, /proc or /sys.
func (c *Container) inspect() *isolator.Inspection {
	found := &isolator.Inspection{Memo: c.Memo}
	if c.files == nil {
		return found
	}
	for i, text := range []*[]byte{&found.Passwd, &found.Group} {
		var err error
		if *text, err = readList(c.files, userLists[i]); err != nil && !errors.Is(err, os.ErrNotExist) {
			found.Unreadable = fmt.Sprintf("read %s: %v", userLists[i], err)
		}
	}
	return found
}

func readList(root *os.File, path string) ([]byte, error) {
	const most = 1 << 20
	found, err := pathrs.OpenatInRoot(root, path)
	if err != nil {
		return nil, err
	}
	defer found.Close() //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	var fs unix.Statfs_t
	info, err := found.Stat()
	//nolint:unconvert // the type depends on the architecture
	if err != nil || !info.Mode().IsRegular() || info.Size() > most || unix.Fstatfs(int(found.Fd()), &fs) != nil || slices.Contains(kernelFiles, int64(fs.Type)) {
		return nil, errors.New("it must be a regular file of at most 1 MiB")
	}
	f, err := pathrs.Reopen(found, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	return io.ReadAll(io.LimitReader(f, most))
}
