package zookeeper

import (
	"context"
	"net"
	"time"
)

// firstAnswerTimeout is how long a server may take to answer the request for a session.
const firstAnswerTimeout = 10 * time.Second

// Dial connects to a server; pass it to zk.WithDialer. It gives up on a server that accepts the connection and then stays silent,
// as ZooKeeper does briefly while it starts. By default, the zk library would wait for almost seven times the session timeout.
func Dial(network, address string, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(context.Background(), network, address)
	if err != nil {
		return nil, err
	}
	return expectAnswer(conn), nil
}

// impatientConn is a connection whose first read fails after firstAnswerTimeout, even if its deadline is later.
type impatientConn struct {
	net.Conn

	giveUp *time.Timer
}

func expectAnswer(conn net.Conn) net.Conn {
	return impatientConn{conn, time.AfterFunc(firstAnswerTimeout, func() {
		_ = conn.SetReadDeadline(time.Now()) // it fails only if the connection is closed
	})}
}

// Read implements net.Conn.
func (c impatientConn) Read(p []byte) (int, error) {
	defer c.giveUp.Stop()
	return c.Conn.Read(p)
}
