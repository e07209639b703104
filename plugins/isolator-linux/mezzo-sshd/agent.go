//go:build linux

package main

import (
	"net"
	"os"
	"sync"

	"golang.org/x/crypto/ssh"
)

// agentSocket leads to the client's ssh-agent, for `ssh -A`. The sessions of a connection share it.
type agentSocket struct {
	client   ssh.Conn
	once     sync.Once
	folder   string // only this user can enter it
	listener *net.UnixListener
	err      error
}

// open returns the socket's path. The first call creates the socket in /dev/shm, because not every image has /tmp.
func (a *agentSocket) open() (string, error) {
	a.once.Do(func() {
		if a.folder, a.err = os.MkdirTemp("/dev/shm", ".ssh-"); a.err != nil {
			return
		}
		if a.listener, a.err = net.ListenUnix("unix", &net.UnixAddr{Name: a.folder + "/agent"}); a.err == nil {
			go a.serve()
		}
	})
	return a.folder + "/agent", a.err
}

func (a *agentSocket) serve() {
	for {
		conn, err := a.listener.AcceptUnix()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			if channel, requests, err := a.client.OpenChannel("auth-agent@openssh.com", nil); err == nil {
				relay(conn, channel, requests)
			}
		}()
	}
}

// close removes the socket. Call it after all sessions have ended.
func (a *agentSocket) close() {
	if a.listener != nil {
		_ = a.listener.Close()
	}
	_ = os.RemoveAll(a.folder)
}
