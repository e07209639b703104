//go:build linux

package main

import (
	"net"
	"os"

	"golang.org/x/crypto/ssh"
)

// forwardAgent creates a socket that leads to the client's ssh-agent, and returns its path. Only this user can enter the new folder.
func forwardAgent(client ssh.Conn, folder string) (string, error) {
	if err := os.Mkdir(folder, 0o700); err != nil {
		return "", err
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: folder + "/agent"})
	if err != nil {
		return "", err
	}
	go func() {
		for conn, err := listener.AcceptUnix(); err == nil; conn, err = listener.AcceptUnix() {
			go func() {
				defer conn.Close()
				if channel, requests, err := client.OpenChannel("auth-agent@openssh.com", nil); err == nil {
					relay(conn, channel, requests)
				}
			}()
		}
	}()
	return listener.Addr().String(), nil
}
