package link

import (
	"cmp"
	"context"
	"crypto/x509"
	"io"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// Serve accepts connections until Stop. It closes the listener.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	s.mu.Lock()
	s.listeners = append(s.listeners, l)
	s.mu.Unlock()
	for s.stopped.Err() == nil {
		raw, err := l.Accept()
		if err == nil {
			go s.accept(raw)
		} else if s.stopped.Err() == nil {
			return err
		}
	}
	return nil
}

// accept finds out who has connected, and starts serving the connection.
func (s *Server) accept(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(helloTimeout))
	defer context.AfterFunc(s.stopped, func() { _ = raw.Close() })()
	conn, who := raw, identity{address: raw.RemoteAddr().String()}
	if s.handshake != nil {
		secure, err := s.handshake(raw)
		if err != nil {
			_ = raw.Close()
			return
		}
		conn = secure
		if shown := secure.ConnectionState().PeerCertificates; len(shown) > 0 {
			who.principal = nameIn(shown[0])
		}
	}
	if conn = s.peers.admit(conn, &who, s.Gate); conn == nil {
		_ = raw.Close()
		return
	}
	_, _ = io.WriteString(conn, greeting) // if this fails, so does reading
	if err := s.begin(newReceiver(conn), who); err != nil {
		_, _ = conn.Write(appendEnd(nil, err))
		_ = conn.Close()
	}
}

// begin reads the beginning of a connection, which says whether it's for messages or a tunnel.
func (s *Server) begin(r *receiver, who identity) error {
	first, err := r.take(len(preface) + 1)
	if err != nil || string(first[:len(preface)]) != preface {
		return cmp.Or(err, status.Error(codes.InvalidArgument, "this port is only for Mezzo's agents"))
	}
	quiet := max(time.Duration(first[len(preface)])*time.Second, failoverHeartbeat)
	kind, length, err := r.header(maxHello)
	if err != nil {
		return err
	}
	data, err := r.take(length)
	if err = cmp.Or(who.refused, err); err != nil {
		return err
	}
	_ = r.conn.SetDeadline(time.Time{})
	switch kind {
	case frameTicket:
		return s.acceptTunnel(r, string(data))
	case frameMessage:
		msg := &linkv1.ToMaster{}
		if err := proto.Unmarshal(data, msg); err != nil || msg.GetHello() == nil {
			return status.Error(codes.InvalidArgument, "the first message of a connection must be Hello")
		}
		return s.welcome(r, who, msg.GetHello(), quiet)
	}
	return invalidFrame(kind)
}

// welcome starts serving a connection for messages.
func (s *Server) welcome(r *receiver, who identity, hello *linkv1.Hello, quiet time.Duration) error {
	// Refuse before the master hears of the agent. The agent then keeps its tasks, as it does whenever it has no master.
	if !slices.Contains(hello.GetCapabilities(), linkv1.ClusterImages) {
		err := version.TooOld("the agent", hello.GetVersion())
		s.refusals.Do(func() { s.log.Warn("refused an agent", "address", who.address, "reason", err) })
		return status.Error(codes.Unimplemented, err.Error())
	}
	r.patience = patience
	c := newConn(who.peer)
	out := &sender{conn: r.conn, next: c.next, fail: c.cancel, quiet: quiet}
	c.control.wake, c.data.wake, c.feed.wake, c.documents = out.wake, out.wake, out.wake, s.documents
	out.start()
	t, err := s.open(c)
	if err != nil {
		out.timer.Stop()
		return err
	}
	context.AfterFunc(c.ctx, func() {
		_ = r.conn.Close()
		out.timer.Stop()
	})
	t.handler.Connected(c.id, who.principal, who.address, hello)
	if !c.receive(s, t.handler, r) {
		s.forget(t, c)
		return nil
	}
	go func() { // the handshake and the registration have made this goroutine's stack large
		for c.receive(s, t.handler, r) { //nolint:revive // it does the work
		}
		s.forget(t, c)
	}()
	return nil
}

// nameIn returns a certificate's common name. Many CAs leave that out; then it's the first host name or address.
func nameIn(c *x509.Certificate) string {
	switch {
	case c.Subject.CommonName != "":
		return c.Subject.CommonName
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	}
	return ""
}
