//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// conversation is a connection to a control socket.
type conversation struct {
	*net.UnixConn
	received []int // descriptors, which are closed with the connection
}

// converse calls f with a connection to a container's mezzo-init, which fails once ctx ends.
func (l *Launcher) converse(ctx context.Context, c *container, f func(*conversation) error) error {
	conn := &conversation{}
	err := l.withControl(c.id, func(path string) (err error) {
		conn.UnixConn, err = net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		_ = conn.Close() // the reply says whether it worked
		for _, fd := range conn.received {
			_ = syscall.Close(fd)
		}
	}()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	return f(conn)
}

// converseInTurn is converse, but waits if too many others want to talk to the same mezzo-init.
func (l *Launcher) converseInTurn(ctx context.Context, c *container, f func(*conversation) error) error {
	for pause := (backoff.Backoff{First: time.Millisecond, Last: lastBackoff}); ; {
		if err := l.converse(ctx, c, f); !errors.Is(err, syscall.EAGAIN) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// Read keeps the first descriptors that come with the bytes.
func (c *conversation) Read(b []byte) (int, error) {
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

// ask sends a request and reads the reply.
func (c *conversation) ask(m initproto.Message) (initproto.Message, error) {
	if _, err := c.Write(initproto.AppendMessage(nil, m)); err != nil {
		return initproto.Message{}, err
	}
	return readReply(c)
}

// readReply reads a message from mezzo-init. Any but Done is also an error.
func readReply(r io.Reader) (initproto.Message, error) {
	reply, err := initproto.ReadMessage(func(b []byte) error {
		_, err := io.ReadFull(r, b)
		return err
	})
	switch {
	case err != nil:
		err = fmt.Errorf("read mezzo-init's reply: %w", err)
	case reply.Kind == initproto.Unsupported:
		err = fmt.Errorf("the container's mezzo-init is older than this agent and doesn't know the request (it has version %d)", reply.Version)
	case reply.Kind != initproto.Done:
		err = fmt.Errorf("mezzo-init: %s", reply.Body)
	}
	return reply, err
}
