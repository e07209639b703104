package discovery

import (
	"bytes"
	"errors"
	"io"
	"net"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// streamTime is how long a resolver may take to send its query over TCP, and read the answer.
const streamTime = 5 * time.Second

// ServeStreams answers one query on each connection, until the listener fails.
func (d *TaskDNS) ServeStreams(l net.Listener) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go d.serveStream(conn, conn)
	}
}

func (d *TaskDNS) serveStream(conn net.Conn, in io.Reader) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(streamTime))
	raw, err := readQuery(in)
	query, keys := new(dns.Msg), taskdns.Keys(d.key)
	if err != nil || query.Unpack(raw) != nil {
		return
	}
	m := d.reply(query, dns.TsigVerifyWithProvider(raw, keys, "", false) == nil, true)
	if m.IsTsig() == nil {
		raw, err = m.Pack()
	} else {
		raw, _, err = dns.TsigGenerateWithProvider(m, keys, query.IsTsig().MAC, false)
	}
	if err == nil {
		_, _ = (&dns.Conn{Conn: conn}).Write(raw) // if this fails, the resolver falls back to UDP
	}
}

func readQuery(in io.Reader) ([]byte, error) {
	var prefix [2]byte
	if _, err := io.ReadFull(in, prefix[:]); err != nil {
		return nil, err
	}
	length := int(prefix[0])<<8 | int(prefix[1])
	if length > maxQuery {
		return nil, errors.New("the query is too long")
	}
	raw := make([]byte, length)
	_, err := io.ReadFull(in, raw)
	return raw, err
}

// Share serves DNS over TCP on an HTTP server's port. The HTTP server must use the returned listener. A connection
// counts as DNS if its first byte is 0, 1 or 2, because HTTP and TLS never start that way. To the HTTP server, a DNS
// connection looks like a client that hung up without a request.
func (d *TaskDNS) Share(l net.Listener) net.Listener { return sharedListener{l, d} }

type sharedListener struct {
	net.Listener

	server *TaskDNS
}

// Accept implements net.Listener.
func (l sharedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &sharedConn{Conn: conn, server: l.server}, nil
}

type sharedConn struct {
	net.Conn

	server *TaskDNS // set to nil once the first byte has been read
}

// Read implements net.Conn.
func (c *sharedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.server == nil || n == 0 {
		return n, err
	}
	server := c.server
	c.server = nil
	if b[0] > maxQuery>>8 {
		return n, err
	}
	server.serveStream(c.Conn, io.MultiReader(bytes.NewReader(b[:n]), c.Conn))
	return 0, io.EOF
}

// NetConn returns the underlying connection, for listener.ConnState.
func (c *sharedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets the HTTP server finish a response before it closes a connection with unread input.
func (c *sharedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
