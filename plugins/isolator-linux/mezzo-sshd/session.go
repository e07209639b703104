//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
)

var errUnsupported = errors.New("unsupported request")

// session is a channel that runs one shell, command or subsystem; see RFC 4254, section 6.
type session struct {
	channel  ssh.Channel
	agent    func() (socket string, err error)
	env      []string
	terminal *terminal    // nil unless the client has asked for a terminal
	group    atomic.Int64 // the command's process group while the command is running, or 0
}

func serveSession(c ssh.NewChannel, agent func() (string, error)) {
	channel, requests, err := c.Accept()
	if err != nil {
		return
	}
	s := &session{channel: channel, agent: agent, env: os.Environ()}
	for r := range requests {
		finish, err := s.handle(r)
		if err != nil && !errors.Is(err, errUnsupported) {
			fmt.Fprintf(os.Stderr, "mezzo-sshd: %s: %v\n", r.Type, err)
		}
		_ = r.Reply(err == nil, nil)
		if finish != nil { // wait only after replying, because the channel must not close before the reply
			go func() { s.exit(finish()) }()
		}
	}
	if group := s.group.Load(); group != 0 {
		_ = syscall.Kill(-int(group), syscall.SIGHUP)
	}
	if s.terminal != nil {
		_ = s.terminal.slave.Close()
		_ = s.terminal.master.Close() // this hangs up the terminal
	}
}

// handle carries out a request. If that starts a command or SFTP, handle returns a function that waits for the exit code.
func (s *session) handle(r *ssh.Request) (finish func() int, err error) {
	var first struct { // most requests start with a string
		Text string
		Rest []byte `ssh:"rest"`
	}
	_ = ssh.Unmarshal(r.Payload, &first)
	switch {
	case r.Type == "env":
		var value struct{ Text string }
		err = ssh.Unmarshal(first.Rest, &value)
		s.env = append(s.env, first.Text+"="+value.Text)
	case r.Type == "pty-req" && s.terminal == nil:
		s.env = append(s.env, "TERM="+first.Text)
		if s.terminal, err = openTerminal(); err == nil {
			err = s.terminal.resize(first.Rest)
		}
	case r.Type == "window-change" && s.terminal != nil:
		err = s.terminal.resize(r.Payload)
	case r.Type == "auth-agent-req@openssh.com":
		var path string
		if path, err = s.agent(); err == nil {
			s.env = append(s.env, "SSH_AUTH_SOCK="+path)
		}
	case r.Type == "shell":
		return s.start()
	case r.Type == "exec":
		return s.start("-c", first.Text)
	case r.Type == "subsystem" && first.Text == "sftp":
		return s.serveSFTP, nil
	default:
		err = errUnsupported
	}
	return nil, err
}

// start starts the shell. It isn't a login shell, because /etc/profile often replaces the PATH that the image has set.
func (s *session) start(arguments ...string) (finish func() int, err error) {
	bash, _ := exec.LookPath("bash")
	shell := cmp.Or(os.Getenv("SHELL"), bash, "/bin/sh")
	cmd := exec.Command(shell, arguments...) //nolint:gosec,noctx // the client's own command, which may outlive the connection
	cmd.Env = append(s.env, "SHELL="+shell)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: s.terminal != nil}
	var input io.WriteCloser
	if s.terminal != nil {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = s.terminal.slave, s.terminal.slave, s.terminal.slave
	} else {
		cmd.Stdout, cmd.Stderr = s.channel, s.channel.Stderr()
		input, err = cmd.StdinPipe() // with cmd.Stdin, Wait would wait for the client to end its input
	}
	if err = cmp.Or(err, cmd.Start()); err != nil {
		return nil, err
	}
	s.group.Store(int64(cmd.Process.Pid))
	return func() int {
		if input == nil {
			defer s.terminal.connect(s.channel)()
		} else {
			go func() {
				_, _ = io.Copy(input, s.channel)
				_ = input.Close()
			}()
		}
		_ = cmd.Wait() // the exit status is read from cmd.ProcessState
		s.group.Store(0)
		if status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
			return 128 + int(status.Signal()) // as a shell and `mezzo exec` report it
		}
		return cmd.ProcessState.ExitCode()
	}, nil
}

func (s *session) serveSFTP() int {
	server, err := sftp.NewServer(s.channel)
	if err != nil || server.Serve() != nil {
		return 1
	}
	return 0
}

// exit tells the client how the command has ended, and closes the channel.
func (s *session) exit(code int) {
	_ = s.channel.CloseWrite()
	_, _ = s.channel.SendRequest("exit-status", false, ssh.Marshal(struct{ Code uint32 }{uint32(code)})) //nolint:gosec // at most 255
	_ = s.channel.Close()
}
