package store

import (
	"net"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/strangers/pacetest"
)

func TestHandshakesTakeTurns(t *testing.T) {
	t.Parallel()
	pacetest.Check(t, secure)
}

// During an election, a scheduler would give up before its turn if it had to wait behind a flood from another address.
func TestFloodWaitsInItsOwnLine(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l = secure(l, nil)
	defer l.Close()
	for _, last := range append(slices.Repeat([]byte{2}, 100), 3) {
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, last)}}
		conn, err := from.Dial("tcp", l.Addr().String())
		must(t, err)
		defer conn.Close()
	}
	for range 2 {
		conn, err := l.Accept()
		must(t, err)
		if _ = conn.Close(); strangers.Source(conn) == "127.0.0.3" {
			return
		}
	}
	t.Error("the flood goes first")
}
