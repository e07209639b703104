package main

import (
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

const (
	// mostRelayed is how many connections a relay serves at a time. Others wait.
	mostRelayed = 2500
	// Buffer sizes for each direction of a connection. relayBuffer is in this process. relaySendBuffer is in the kernel, which doubles it.
	relayBuffer, relaySendBuffer = 4 << 10, 16 << 10
)

// receiving is held during every system call that can discard descriptors sent by a client. Such a call may block forever, and the lock
// keeps that from tying up more than one thread.
var receiving sync.Mutex

// beRelay copies bytes between the clients of a listener and the agent's socket; see initproto.RelayArg.
func beRelay(agent string) {
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // safe to kill: the agent starts a new relay
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	room := make(chan struct{}, mostRelayed)
	for {
		room <- struct{}{}
		client, _, err := syscall.Accept4(initproto.RelayFD, syscall.SOCK_NONBLOCK)
		if err != nil { // probably too many open files
			<-room
			time.Sleep(100 * time.Millisecond)
			continue
		}
		upstream := dialAgent(agent)
		go func() {
			relayConnection(relayed(client), upstream)
			<-room
		}()
	}
}

// dialAgent connects to the agent's socket. It returns nil if the agent can't be reached.
func dialAgent(path string) *os.File {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil
	}
	for err = syscall.EINTR; err == syscall.EINTR; { //nolint:errorlint // it isn't wrapped
		err = syscall.Connect(fd, &syscall.SockaddrUnix{Name: path})
	}
	if err != nil || syscall.SetNonblock(fd, true) != nil {
		_ = syscall.Close(fd)
		return nil
	}
	return relayed(fd)
}

func relayed(fd int) *os.File {
	_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF, relaySendBuffer)
	return os.NewFile(uintptr(fd), "connection") //nolint:gosec // a descriptor
}

// relayConnection copies in both directions until the agent has finished or the client is gone, and closes both connections.
func relayConnection(client, agent *os.File) {
	if agent != nil {
		var both sync.WaitGroup
		both.Go(func() {
			pass(agent, client)
			shutDown(agent, syscall.SHUT_WR)
		})
		pass(client, agent)
		shutDown(client, syscall.SHUT_RDWR)
		shutDown(agent, syscall.SHUT_RDWR)
		both.Wait()
		_ = agent.Close()
		// The kernel charges this process for unread data, even after a close. So the connection counts until the data is gone.
		for pause := time.Millisecond; initproto.HasUnread(client); pause = min(2*pause, time.Second) {
			time.Sleep(pause)
		}
	}
	receiving.Lock()
	defer receiving.Unlock()
	_ = client.Close()
}

// pass copies until either side fails or ends.
func pass(to, from *os.File) {
	raw, err := from.SyscallConn()
	if err != nil {
		return
	}
	buffer, n := make([]byte, relayBuffer), 0
	read := func(fd uintptr) bool {
		receiving.Lock()
		defer receiving.Unlock()
		n, err = syscall.Read(int(fd), buffer) //nolint:gosec // a descriptor
		return err != syscall.EAGAIN           //nolint:errorlint // it isn't wrapped
	}
	for raw.Read(read) == nil && n > 0 {
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

func shutDown(socket *os.File, how int) {
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), how) }) //nolint:gosec // a descriptor
	}
}
