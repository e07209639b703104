package api

import (
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// handedOver is a listener that accepts the connections sent to it.
type handedOver chan net.Conn

func (l handedOver) Addr() net.Addr { return &net.UnixAddr{} }
func (l handedOver) Close() error   { close(l); return nil }

func (l handedOver) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// A client that never finishes its request can't make a restart noticeably longer.
func TestStopDoesntWaitForSlowClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, l := &Server{server: &http.Server{ReadHeaderTimeout: time.Minute}, cancel: func(error) {}}, make(handedOver)
		go func() { _ = s.server.Serve(l) }()
		client, server := net.Pipe()
		l <- server
		if _, err := io.WriteString(client, "GET /health HTTP/1.1\r\nHost: local"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if s.Stop(); time.Since(began) > time.Second/4 {
			t.Errorf("stopping took %v", time.Since(began))
		}
		if _, err := io.ReadAll(client); err != nil {
			t.Errorf("the connection wasn't closed: %v", err)
		}
	})
}
