package daemon

import (
	"log/slog"
	"net"
	"net/http"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBuffersForTheLeaderCantGrow(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	server, err := (&Config{Masters: []string{"127.0.0.1:5050"}}).newServer(nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	peers, _ := server.Peers.(*http.Transport)
	conn, err := peers.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	tcp, _ := conn.(*net.TCPConn)
	raw, _ := tcp.SyscallConn()
	_ = raw.Control(func(fd uintptr) {
		const both = unix.SOCK_SNDBUF_LOCK | unix.SOCK_RCVBUF_LOCK
		if fixed, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK); err != nil || fixed != both {
			t.Errorf("SO_BUF_LOCK is %d, want %d: %v", fixed, both, err)
		}
	})
}
