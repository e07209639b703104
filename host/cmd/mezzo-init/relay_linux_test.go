package main

import (
	"io"
	"os"
	"syscall"
	"testing"
	"time"
)

// A connection keeps its place in the relay until the client has read what the kernel holds for it.
func TestRelayWaitsForUnreadData(t *testing.T) {
	t.Parallel()
	pair := func() (ours, theirs *os.File) {
		ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		return relayed(ends[0]), relayed(ends[1])
	}
	toClient, client := pair()
	toAgent, agent := pair()
	defer client.Close()
	const size = 8 << 10
	if _, err := agent.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	_ = agent.Close()
	done := make(chan struct{})
	go func() {
		relayConnection(toClient, toAgent)
		close(done)
	}()
	select {
	case <-done:
		t.Fatal("the connection no longer counts, although its data is unread")
	case <-time.After(200 * time.Millisecond):
	}
	if data, err := io.ReadAll(client); len(data) != size || err != nil {
		t.Errorf("the client got %d bytes: %v", len(data), err)
	}
	<-done
}
