//go:build !linux

package strangers

import "net"

// Queue returns l: clients take turns only on Linux.
func Queue(l net.Listener, _ func() int) net.Listener { return l }

// PeerQueue returns l, like Queue.
func PeerQueue(l net.Listener, _ func() int) net.Listener { return l }

// ProxyQueue returns l, like Queue.
func ProxyQueue(l net.Listener, _ func() int) net.Listener { return l }
