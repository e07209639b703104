//go:build linux

package main

import (
	"io"
	"os"
	"time"

	"github.com/creack/pty"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"
)

type terminal struct {
	master, slave *os.File
	// fd caches the master's descriptor, because calling master.Fd again would make reads block and ignore deadlines.
	fd int
}

func openTerminal() (*terminal, error) {
	master, slave, err := pty.Open()
	if err != nil {
		return nil, err
	}
	t := &terminal{master: master, slave: slave, fd: int(master.Fd())}
	return t, unix.SetNonblock(t.fd, true)
}

func (t *terminal) resize(payload []byte) error {
	var size struct {
		Columns, Rows uint32
		Rest          []byte `ssh:"rest"`
	}
	if err := ssh.Unmarshal(payload, &size); err != nil {
		return err
	}
	window := unix.Winsize{Row: uint16(size.Rows), Col: uint16(size.Columns)} //nolint:gosec // windows are small
	return unix.IoctlSetWinsize(t.fd, unix.TIOCSWINSZ, &window)
}

// connect copies between the terminal and the client. Call flush when the shell has ended, to send what the terminal
// still holds. The flush doesn't wait for background processes that keep the terminal open.
func (t *terminal) connect(client io.ReadWriter) (flush func()) {
	go func() { _, _ = io.Copy(t.master, client) }()
	stopped := make(chan struct{})
	go func() {
		_, _ = io.Copy(client, t.master)
		close(stopped)
	}()
	return func() {
		_ = t.master.SetReadDeadline(time.Now())
		<-stopped
		const terminalCapacity = 128 << 10
		_, _ = io.CopyN(client, t, terminalCapacity)
	}
}

// Read returns the output that the terminal holds. If there is none, it returns io.EOF instead of waiting.
func (t *terminal) Read(p []byte) (n int, err error) {
	raw, _ := t.master.SyscallConn() // it fails only for a nil file
	_ = raw.Control(func(fd uintptr) { n, err = unix.Read(int(fd), p) })
	if n <= 0 {
		return 0, io.EOF
	}
	return n, err
}
