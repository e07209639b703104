package apiserver

import (
	"context"
	"net"
	"time"
)

type connKey struct{}

// ConnContext is an http.Server.ConnContext function. closeIfSilent needs it.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// closeIfSilent closes a request's connection once the client's machine has sent nothing for the given time, not even an answer
// to a keepalive probe. So a client that only pauses can go on. closeIfSilent returns when ctx ends. It works only on Linux.
func closeIfSilent(ctx context.Context, limit time.Duration) {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	for {
		layer, wraps := c.(interface{ NetConn() net.Conn })
		if !wraps {
			break
		}
		c = layer.NetConn()
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: limit / 6, Interval: limit / 6}) // it fails only if c is closed
	for silenceOf(tcp) < limit {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
	_ = tcp.SetLinger(0) // drop what the client will never take
	_ = tcp.Close()
}
