package recordio

import (
	"context"
	"errors"
	"io"
	"net"
	"time"
)

// MaxRelayed is the length of the longest record that Relay sends or accepts.
const MaxRelayed = 32 << 10

// Relay tunnels conn over two record streams, one for each direction. An empty record means that the sender is done
// writing. When Relay receives an empty record, it calls conn's CloseWrite method, or Close if conn has no CloseWrite.
//
// Relay returns nil once both directions are closed. If either direction fails or ctx ends, Relay calls interrupt() and returns
// an error. That callback must unblock any pending read of the input stream. After an error, closing a TCP conn sends a reset.
func Relay(ctx context.Context, conn net.Conn, in io.Reader, out io.Writer, interrupt func()) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	stop := context.AfterFunc(ctx, func() {
		_ = conn.SetDeadline(time.Unix(1, 0))
		interrupt()
	})
	defer stop()
	sent, received := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(received)
		if err := receive(conn, NewReader(in, MaxRelayed), sent); err != nil {
			fail(err)
		}
	}()
	if err := send(NewWriter(out), conn); err != nil {
		fail(err)
	}
	close(sent)
	<-received
	err := context.Cause(ctx)
	if tcp, ok := conn.(*net.TCPConn); ok && err != nil {
		_ = tcp.SetLinger(0)
	}
	return err
}

func send(to *Writer, from io.Reader) error {
	if _, err := io.CopyBuffer(to, struct{ io.Reader }{from}, make([]byte, MaxRelayed)); err != nil { // hide WriteTo, which ignores the buffer
		return err
	}
	_, err := to.Write(nil)
	return err
}

// receive copies incoming records to a connection. The peer may respond and disconnect without reading everything, which makes
// writes fail. To avoid losing that response, receive ignores write errors until send has finished and the sent channel is closed.
func receive(to net.Conn, from *Reader, sent <-chan struct{}) error {
	for {
		record, err := from.Next()
		switch {
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case len(record) == 0:
			closeWrite(to)
			return nil
		}
		if _, err := to.Write(record); err != nil {
			select {
			case <-sent:
				return err
			default:
			}
		}
	}
}

// closeWrite closes conn for writing, or completely if it can't be half-closed. It ignores errors, which mean that the peer is gone.
func closeWrite(conn net.Conn) {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	} else {
		_ = conn.Close()
	}
}
