//go:build linux

// Command mezzo-sshd runs inside a container, and serves one SSH connection on its standard input and output. SSH starts it
// through `mezzo exec`, using a ProxyCommand from `mezzo workspace ssh-config`. Because `mezzo exec` has already authenticated
// both sides, the server asks for no credentials, generates a new host key each time, and runs everything as its own user.
// With arguments, it runs them as a workspace's entrypoint instead.
package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"
)

func main() {
	// When the client goes away, `mezzo exec` kills this server's process group. Leave the group, so that the server
	// survives and can hang up on the commands that it started.
	_, _ = unix.Setsid()
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr, "mezzo: run the entrypoint:", becomeEntrypoint(os.Args[1:]))
		os.Exit(1)
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGPIPE) // with signal.Ignore, the commands would ignore SIGPIPE too
	_ = os.Chdir(os.Getenv("HOME"))                      // without a home folder, commands start where `mezzo exec` starts them
	if err := serve(standardStreams{}); err != nil {
		fmt.Fprintln(os.Stderr, "mezzo-sshd:", err)
		os.Exit(1)
	}
}

// serve returns when the connection has ended, and all of its sessions have been hung up.
func serve(conn net.Conn) error {
	_, key, _ := ed25519.GenerateKey(nil) // can't fail
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return err
	}
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(signer)
	client, channels, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return fmt.Errorf("shake hands with the SSH client: %w", err)
	}
	go ssh.DiscardRequests(requests)
	folder := "/dev/shm/.ssh-" + rand.Text() // not every image has /tmp
	defer os.RemoveAll(folder)               //nolint:errcheck // the socket is useless after this process
	agent := sync.OnceValues(func() (string, error) { return forwardAgent(client, folder) })
	var sessions sync.WaitGroup
	for c := range channels {
		switch c.ChannelType() {
		case "session":
			sessions.Go(func() { serveSession(c, agent) })
		case "direct-tcpip":
			go forward(c)
		default:
			_ = c.Reject(ssh.UnknownChannelType, "not supported in a workspace")
		}
	}
	sessions.Wait()
	return nil
}

// forward serves one connection of `ssh -L` or `ssh -D`.
func forward(c ssh.NewChannel) {
	var address struct {
		Host   string
		Port   uint32
		Origin []byte `ssh:"rest"`
	}
	_ = ssh.Unmarshal(c.ExtraData(), &address) // on error, the port stays 0, and Dial fails
	target, err := net.Dial("tcp", net.JoinHostPort(address.Host, fmt.Sprint(address.Port)))
	if err != nil {
		_ = c.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	defer target.Close()
	if channel, requests, err := c.Accept(); err == nil {
		relay(target.(*net.TCPConn), channel, requests)
	}
}

// stream is a connection whose directions end separately.
type stream interface {
	io.ReadWriter
	CloseWrite() error
}

// relay copies in both directions until both have ended, and closes the channel.
func relay(target stream, channel ssh.Channel, requests <-chan *ssh.Request) {
	defer channel.Close()
	go ssh.DiscardRequests(requests)
	var sending sync.WaitGroup
	sending.Go(func() {
		_, _ = io.Copy(target, channel)
		_ = target.CloseWrite()
	})
	_, _ = io.Copy(channel, target)
	_ = channel.CloseWrite()
	sending.Wait()
}

// standardStreams is the connection to the client. It has only the methods that package ssh calls.
type standardStreams struct{ net.Conn }

func (standardStreams) Read(p []byte) (int, error)  { return os.Stdin.Read(p) }
func (standardStreams) Write(p []byte) (int, error) { return os.Stdout.Write(p) }
func (standardStreams) Close() error                { return nil }
func (standardStreams) LocalAddr() net.Addr         { return &net.UnixAddr{} }
func (standardStreams) RemoteAddr() net.Addr        { return &net.UnixAddr{} }
