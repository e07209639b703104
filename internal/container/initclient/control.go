//go:build unix

package initclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Conversation is a connection to a mezzo-init's control socket.
type Conversation struct {
	*net.UnixConn
	received []int // file descriptors from mezzo-init, closed with the connection
}

// Read implements io.Reader. It also saves the first file descriptors that mezzo-init passes (SCM_RIGHTS) in c.received.
func (c *Conversation) Read(b []byte) (int, error) {
	if len(c.received) > 0 {
		return c.UnixConn.Read(b)
	}
	var ancillary [initproto.FilesLen]byte
	n, length, _, _, err := c.ReadMsgUnix(b, ancillary[:])
	if err != nil {
		return 0, err
	}
	c.received = initproto.ParseFiles(ancillary[:length])
	return n, nil
}

// Ask sends a request and reads the reply.
func (c *Conversation) Ask(m initproto.Message) (initproto.Message, error) {
	if _, err := c.Write(initproto.AppendMessage(nil, m)); err != nil {
		return initproto.Message{}, err
	}
	return ReadReply(c)
}

// ReadReply reads a message from mezzo-init. For any message other than Done, it also returns an error.
func ReadReply(r io.Reader) (initproto.Message, error) {
	reply, err := initproto.ReadMessage(func(b []byte) error {
		_, err := io.ReadFull(r, b)
		return err
	})
	switch {
	case err != nil:
		err = fmt.Errorf("read mezzo-init's reply: %w", err)
	case reply.Kind == initproto.Unsupported:
		err = fmt.Errorf("the container's mezzo-init is older than this release and doesn't know the request (it has version %d)", reply.Version)
	case reply.Kind != initproto.Done:
		err = fmt.Errorf("mezzo-init: %s", reply.Body)
	}
	return reply, err
}

// controlPatience is the timeout for mezzo-init's answer. It answers at once unless the machine is overloaded or the
// container's processes are stopped.
const controlPatience = 10 * time.Second

func (c *Container) listen() (socket *os.File, err error) {
	const backlog = 32
	listen := func(path string) (err error) {
		socket, err = proc.Listen(path, backlog)
		return err
	}
	if err = c.withControl(listen); errors.Is(err, os.ErrNotExist) {
		if err = os.MkdirAll(c.ControlFolder(), 0o700); err == nil {
			err = c.withControl(listen)
		}
	}
	return socket, err
}

func (c *Container) withControl(f func(path string) error) error {
	path, done, err := proc.SocketPath(c.ControlFolder(), ShortName(c.ID))
	if err != nil {
		return err
	}
	defer done()
	return f(path)
}

// converseNow calls f with a connection to the container's mezzo-init. Reads and writes on the connection fail once ctx ends.
func (c *Container) converseNow(ctx context.Context, f func(*Conversation) error) error {
	conn := &Conversation{}
	err := c.withControl(func(path string) (err error) {
		conn.UnixConn, err = net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		_ = conn.Close() // a Close error is harmless: the reply already says whether the request succeeded
		for _, fd := range conn.received {
			_ = syscall.Close(fd)
		}
	}()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	return f(conn)
}

// Converse calls f with a connection to the container's mezzo-init. It retries while the control socket's backlog is full.
func (c *Container) Converse(ctx context.Context, f func(*Conversation) error) error {
	for pause := (backoff.Backoff{First: time.Millisecond, Last: time.Second}); ; {
		if err := c.converseNow(ctx, f); !errors.Is(err, syscall.EAGAIN) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// Ask sends a request to the container's mezzo-init, and waits until it has been carried out.
func (c *Container) Ask(ctx context.Context, m initproto.Message) error {
	ctx, stop := context.WithTimeout(ctx, controlPatience)
	defer stop()
	return c.Converse(ctx, func(conn *Conversation) error {
		_, err := conn.Ask(m)
		return err
	})
}
