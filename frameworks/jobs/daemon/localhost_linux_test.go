package daemon

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"
)

// Clients that connect to localhost try ::1 first, and would send their credentials to whoever listens there.
func TestOthersCantListenOnTheOtherLocalhost(t *testing.T) {
	t.Parallel()
	free, err := net.Listen("tcp", ":0") // on all addresses
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(free.Addr().(*net.TCPAddr).Port)
	_ = free.Close()

	var group errgroup.Group
	ctx, stop := context.WithCancel(t.Context())
	defer func() { stop(); _ = group.Wait() }()
	c := &Config{TaskDNSListen: "off", Listen: "127.0.57.1:" + port} // at 127.0.0.1, another test could have taken the port by now
	c.Masters, c.Teams = []string{fakeMaster(t)}, []Team{{Name: "a"}}
	if err := c.serveAPI(ctx, &group, teamsOf(t, c), slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	thief, err := net.Listen("tcp", "[::1]:"+port)
	if err == nil {
		_ = thief.Close()
		t.Error("another program can listen at ::1")
	}
	if _, err := net.Dial("tcp", "[::1]:"+port); err == nil {
		t.Error("::1 accepts connections, so clients don't go on to IPv4")
	}
}
