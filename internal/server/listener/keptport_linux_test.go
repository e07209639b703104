package listener

import (
	"io"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Whoever had the port before, such as Mesos, leaves connections behind for a minute.
func TestKeepPortAfterAnotherServer(t *testing.T) {
	t.Parallel()
	earlier, err := net.Listen("tcp", "127.0.0.99:0")
	if err != nil {
		t.Fatal(err)
	}
	address := earlier.Addr().String()
	client, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := earlier.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
	_, _ = io.ReadAll(client)
	stopListening(t, earlier)

	l, err := listenShared(address)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := keepPort(l)
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	stopListening(t, l)
	if other, err := net.Listen("tcp", address); err == nil {
		other.Close()
		t.Error("another program could take the port")
	}
}

// stopListening also works while a child that another test is starting has a copy of the socket.
func stopListening(t *testing.T, l net.Listener) {
	t.Helper()
	raw, err := l.(*net.TCPListener).SyscallConn()
	if err == nil {
		err = withDescriptor(raw, func(fd int) error { return unix.Shutdown(fd, unix.SHUT_RDWR) })
	}
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
}
