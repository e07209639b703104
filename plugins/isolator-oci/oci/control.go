//go:build linux

package oci

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/remount"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// controlFile is the name of the holder's socket in a bundle. The holder answers one request per connection.
const controlFile = "control"

// request is a request to a holder. A newer plugin may talk to older holders, so only add fields to requests and replies.
type request struct {
	Input   *isolator.InputRequest        `json:",omitempty"`
	Tell    *first.Message                `json:",omitempty"` // passed on to the first process
	Visit   *visit                        `json:",omitempty"`
	Mount   *isolator.ChangeMountRequest  `json:",omitempty"`
	Replace *isolator.ReplaceFilesRequest `json:",omitempty"`
	Inspect bool                          `json:",omitempty"`
	Nest    bool                          `json:",omitempty"` // sent for a nested container; the connection stays open until the parent ends
}

// reply is a holder's answer. It embeds [first.Answer], because the container's first process answers Visit requests itself.
type reply struct {
	first.Answer
	Inspection *isolator.Inspection `json:",omitempty"`
	Heritage   *heritage            `json:",omitempty"`
	Unhandled  string               `json:",omitempty"` // for a Replace request: the first signal that no process handles
}

// atShortPath calls the given function with an alias of path that's short enough for a Unix socket address.
func atShortPath[T any](path string, use func(string) (T, error)) (none T, err error) {
	folder, err := os.OpenFile(filepath.Dir(path), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return none, err
	}
	defer folder.Close() //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", folder.Fd(), filepath.Base(path)))
}

func dial(path string) (*net.UnixConn, error) {
	connect := func(path string) (*net.UnixConn, error) { return net.DialUnix("unix", nil, &net.UnixAddr{Name: path}) }
	if len(path) < len(unix.RawSockaddrUnix{}.Path) {
		return connect(path)
	}
	return atShortPath(path, connect)
}

// errNoControl means that a container's holder is from an older release, and doesn't support the request.
var errNoControl = sdk.Errorf(sdk.FailedPrecondition, "an older isolator-oci has started the container, and can't do that; restart the task")

// call is an open connection to a holder on which a request has been sent. It's closed when its context ends.
type call struct {
	*first.Conn
	stop func() bool
}

// send sends a request to the holder of the container in folder.
func send(ctx context.Context, folder string, r request, files ...first.Socket) (*call, error) {
	socket, err := dial(filepath.Join(folder, controlFile))
	switch {
	case errors.Is(err, os.ErrNotExist) && exists(filepath.Join(folder, pidFile)):
		return nil, errNoControl
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return nil, errEnded
	case err != nil:
		return nil, sdk.Errorf(sdk.Unavailable, "reach the container's holder: %w", err)
	}
	c := &call{&first.Conn{Socket: socket}, context.AfterFunc(ctx, func() { _ = socket.Close() })}
	if err := c.Send(r, files...); err != nil {
		c.end()
		return nil, cause(ctx)
	}
	return c, nil
}

var errEnded = sdk.Errorf(sdk.NotFound, "the container isn't running")

func cause(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errEnded
}

// answer reads a reply of at most limit bytes.
func (c *call) answer(ctx context.Context, limit uint32) (r reply, files []first.Socket, err error) {
	if files, err = c.Receive(&r, limit); err != nil {
		return r, nil, cause(ctx)
	}
	if r.Error != "" {
		first.Close(files...)
		return r, nil, sdk.Errorf(sdk.FailedPrecondition, "%s", lastWords(r.Error))
	}
	return r, files, nil
}

func (c *call) end() {
	c.stop()
	first.Close(c)
}

// listen starts serving requests in the background. The container must exist.
func (c *Container) listen() error {
	path := filepath.Join(c.Folder, controlFile)
	_ = os.Remove(path) // a holder that was killed may have left it
	listener, err := atShortPath(path, func(path string) (*net.UnixListener, error) { return net.ListenUnix("unix", &net.UnixAddr{Name: path}) })
	if err != nil {
		return fmt.Errorf("make the holder's socket: %w", err)
	}
	go func() {
		for {
			if socket, err := listener.AcceptUnix(); err == nil {
				go c.serve(&first.Conn{Socket: socket})
			} else {
				time.Sleep(100 * time.Millisecond) // the process is probably out of file descriptors, so wait and retry
			}
		}
	}()
	return nil
}

func (c *Container) serve(caller *first.Conn) {
	defer first.Close(caller)
	var r request
	files, err := caller.Receive(&r, first.MaxMessage)
	if err != nil {
		return
	}
	defer first.Close(files...)
	var answer reply
	switch {
	case r.Input != nil:
		c.writing.RLock()
		defer c.writing.RUnlock()
		err = c.write(*r.Input)
	case r.Tell != nil:
		<-c.started
		err = c.conn.Send(r.Tell)
	case r.Mount != nil:
		mounts, _ := c.namespaces[0].(*os.File)
		err = c.changes.Make(remount.Sandbox{Mounts: mounts, Path: c.Sandbox, Inside: c.Command.Sandbox}, *r.Mount)
	case r.Replace != nil:
		<-c.started
		answer.Unhandled, err = c.replaceFiles(*r.Replace)
	case r.Inspect:
		answer.Inspection = c.inspect()
	case r.Nest:
		c.bequeath(caller)
		return
	case r.Visit != nil:
		<-c.started
		if err = c.visit(*r.Visit, append([]first.Socket{caller.Socket}, files...)); err == nil {
			return
		}
	default:
		err = errNoControl
	}
	if err != nil {
		answer.Error = err.Error()
	}
	_ = caller.Send(answer) // the plugin may be gone
}

func (c *Container) write(r isolator.InputRequest) error {
	if c.stdin == nil {
		return errors.New("the command has no input")
	}
	if r.End && c.Command.Size != nil {
		r.Data, r.End = append(r.Data, first.EndOfFile...), false
	}
	if _, err := c.stdin.Write(r.Data); err != nil {
		return errors.New("the command's input has ended")
	}
	if r.End {
		return c.stdin.Close()
	}
	return nil
}

// socketPair returns a connected pair of non-blocking sockets.
func socketPair() (ours, theirs *os.File, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(pair[0]), "first process"), os.NewFile(uintptr(pair[1]), "holder"), nil
}
