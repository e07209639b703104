package launcher

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// newStream creates a named pipe for one of a session's streams. The agent's end is an anonymous pipe, and a goroutine
// copies between the two.
func (*Launcher) newStream(input bool) (*stream, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	ours, theirs, pump := from, to, func(f *os.File) { _, _ = io.Copy(to, f) }
	if input {
		ours, theirs, pump = to, from, func(f *os.File) { _, _ = io.Copy(f, from) }
	}
	ctx, cancel := context.WithCancel(context.Background())
	var copying sync.WaitGroup
	path := servePipe(ctx, &copying, &err, pump)
	if err != nil {
		cancel()
		closeFiles(from, to)
		return nil, err
	}
	taken := false
	take := func() (*os.File, error) { taken = true; return ours, nil }
	return &stream{path: path, take: take, finish: func(last string) {
		if cancel(); !taken {
			closeFiles(ours)
		}
		go func() { // finish in the background, so that a slow client can't delay the session's end
			defer closeFiles(theirs)
			if !input {
				copying.Wait()
				_, _ = io.Copy(theirs, strings.NewReader(last))
			}
		}()
	}}, nil
}

func duplicate(f *os.File) (*os.File, error) {
	var h windows.Handle
	if err := windows.DuplicateHandle(windows.CurrentProcess(), handleOf(f), windows.CurrentProcess(), &h, 0, false, windows.DUPLICATE_SAME_ACCESS); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(h), f.Name()), nil
}

// checkByExec runs a check's command through Exec, for launchers that have no Check method.
func (l *Launcher) checkByExec(ctx context.Context, c *container, check isolator.CheckRequest) (result isolator.CheckResult, err error) {
	r := c.recorded()
	request := isolator.EnterRequest{Container: check.Container}
	if request.Command, err = initclient.ProbeAt(r.Probes, check.Index); err != nil {
		return isolator.CheckResult{Failure: err.Error()}, nil
	}
	execer, ok := c.runBy().Launcher.(isolator.Execer)
	if !ok {
		return result, errors.New("the container's runtime can't make the check")
	}
	// Give the isolator pipes rather than a path, because the task can replace stderr with a link. Drop the output if stderr can't be opened.
	stderr, _ := openRegular(filepath.Join(r.Heritage.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
	keep := func(pipe *os.File) { _, _ = io.Copy(stderr, pipe) }
	var output sync.WaitGroup
	defer func() { go func() { output.Wait(); closeFiles(stderr) }() }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if request.Stdout, request.Stderr = servePipe(ctx, &output, &err, keep), servePipe(ctx, &output, &err, keep); err == nil {
		result.Exit, err = execer.Exec(ctx, execRequest(request))
	}
	switch {
	case sdk.CodeOf(err) == sdk.FailedPrecondition: // for example, there is no such program
		return isolator.CheckResult{Failure: err.Error()}, nil
	case err == nil && !result.Exit.Known:
		err = errors.New("the command's exit code was lost")
	}
	return result, err
}

// onlyOurs returns an ACL that admits only SYSTEM, administrators and the agent's user. The default ACL lets anyone read a pipe.
func onlyOurs() (*windows.SECURITY_DESCRIPTOR, error) {
	self, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	return windows.SecurityDescriptorFromString("D:P(A;;GA;;;SY)(A;;GA;;;BA)(A;;GA;;;" + self.User.Sid.String() + ")")
}

// servePipe makes a named pipe for one client, and returns its name. It calls use once the client has connected or ctx has ended.
func servePipe(ctx context.Context, group *sync.WaitGroup, failure *error, use func(*os.File)) string {
	const buffer = 64 << 10
	name := `\\.\pipe\mezzo-` + rand.Text()
	private, err := onlyOurs()
	var h windows.Handle
	if err == nil {
		h, err = windows.CreateNamedPipe(windows.StringToUTF16Ptr(name), windows.PIPE_ACCESS_DUPLEX|windows.FILE_FLAG_FIRST_PIPE_INSTANCE,
			windows.PIPE_REJECT_REMOTE_CLIENTS, 1, buffer, buffer, 0,
			&windows.SecurityAttributes{Length: uint32(unsafe.Sizeof(windows.SecurityAttributes{})), SecurityDescriptor: private})
	}
	if err != nil {
		*failure = fmt.Errorf("make a pipe: %w", err)
		return ""
	}
	group.Go(func() {
		stop := context.AfterFunc(ctx, func() {
			own, _ := os.Open(name) // the only way to interrupt ConnectNamedPipe is to connect
			closeFiles(own)
		})
		_ = windows.ConnectNamedPipe(h, nil) // ignore the error: the call fails even if the client simply connected first
		stop()
		f := os.NewFile(uintptr(h), name)
		defer f.Close()
		use(f)
	})
	return name
}

// connect dials the address from the agent's network, not the container's. Checks on Windows do the same.
func (*Launcher) connect(ctx context.Context, _ *container, address string) (*net.TCPConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	tcp, _ := conn.(*net.TCPConn)
	return tcp, err
}
