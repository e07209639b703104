//go:build linux

package main

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listen listens on a free port and returns the address. It accepts only one connection, and passes it to handle.
func listen(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	go func() {
		conn, err := l.Accept()
		if _ = l.Close(); err == nil {
			defer conn.Close()
			handle(conn)
		}
	}()
	return l.Addr().String()
}

func connect(t *testing.T) *ssh.Client {
	t.Helper()
	t.Setenv("SHELL", "/bin/sh")
	t.Chdir(t.TempDir())
	address := listen(t, func(conn net.Conn) { _ = serve(conn) })
	client, err := ssh.Dial("tcp", address, &ssh.ClientConfig{HostKeyCallback: ssh.InsecureIgnoreHostKey()}) //nolint:gosec // a random key
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func newSession(t *testing.T, client *ssh.Client, withTerminal bool) *ssh.Session {
	t.Helper()
	s, err := client.NewSession()
	check(t, err)
	if withTerminal {
		check(t, s.RequestPty("vt100", 30, 100, nil))
	}
	return s
}

func awaitFile(t *testing.T, name string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(name); err == nil {
			return
		}
	}
	t.Fatalf("the command hasn't created the file %q", name)
}

func TestCommandHasStreamsVariablesAndExitCode(t *testing.T) {
	client := connect(t)
	for end, want := range map[string]int{"exit 7": 7, "kill -TERM $$": 143} {
		var stdout, stderr bytes.Buffer
		s := newSession(t, client, false)
		s.Stdin, s.Stdout, s.Stderr = strings.NewReader("input"), &stdout, &stderr
		check(t, s.Setenv("LANG", "C.UTF-8"))
		exit, _ := errors.AsType[*ssh.ExitError](s.Run("cat; echo $LANG >&2; " + end))
		if exit == nil || exit.ExitStatus() != want || stdout.String() != "input" || stderr.String() != "C.UTF-8\n" {
			t.Errorf("%s: got %v, stdout %q and stderr %q", end, exit, &stdout, &stderr)
		}
	}
}

func TestTerminalFollowsTheWindow(t *testing.T) {
	s := newSession(t, connect(t), true)
	output, err := s.StdoutPipe()
	check(t, err)
	check(t, s.Start(`trap 'stty size; exit' WINCH; echo $TERM $(stty size); for n in $(seq 600); do sleep 0.1; done`))
	lines := bufio.NewScanner(output)
	if lines.Scan(); lines.Text() != "vt100 30 100" {
		t.Fatalf("at first, the terminal is %q", lines.Text())
	}
	check(t, s.WindowChange(50, 132))
	if lines.Scan(); lines.Text() != "50 132" {
		t.Fatalf("after the change, the terminal is %q", lines.Text())
	}
}

// The background process keeps the terminal open until the test removes its folder.
func TestTerminalSendsAllOutputAndDoesNotWaitForTheBackground(t *testing.T) {
	client := connect(t)
	check(t, os.WriteFile("running", nil, 0o600))
	for range 20 {
		output, err := newSession(t, client, true).Output(`trap '' HUP; while [ -e running ]; do sleep 0.5; done & head -c 100000 /dev/zero`)
		if err != nil || len(output) != 100000 {
			t.Fatalf("got %d bytes, and the error %v", len(output), err)
		}
	}
}

func TestLostConnectionHangsUpExceptWithNohup(t *testing.T) {
	const script = `nohup sh -c 'touch detached; for n in $(seq 600); do [ -e go ] && exec touch survived; sleep 0.1; done' >/dev/null 2>&1 &
		trap 'touch hung-up; exit' HUP; touch started; sleep 120`
	for name, withTerminal := range map[string]bool{"terminal": true, "pipes": false} {
		t.Run(name, func(t *testing.T) {
			client := connect(t)
			check(t, newSession(t, client, withTerminal).Start(script))
			awaitFile(t, "detached")
			awaitFile(t, "started")
			check(t, client.Close())
			awaitFile(t, "hung-up")
			check(t, os.WriteFile("go", nil, 0o600))
			awaitFile(t, "survived")
		})
	}
}

func TestSFTPStartsInTheWorkingDirectory(t *testing.T) {
	files, err := sftp.NewClient(connect(t))
	check(t, err)
	check(t, files.Mkdir("my notes"))
	f, err := files.Create("my notes/first")
	check(t, err)
	_, err = io.WriteString(f, "text")
	check(t, errors.Join(err, f.Close()))
	if text, err := os.ReadFile(filepath.Join("my notes", "first")); string(text) != "text" {
		t.Errorf("the file has %q: %v", text, err)
	}
}

func TestForwardPassesOnAHalfClose(t *testing.T) {
	client := connect(t)
	address := listen(t, func(conn net.Conn) {
		text, _ := io.ReadAll(conn)
		_, _ = conn.Write(bytes.ToUpper(text))
	})
	conn, err := client.Dial("tcp", address)
	check(t, err)
	_, err = io.WriteString(conn, "hello")
	check(t, errors.Join(err, conn.(ssh.Channel).CloseWrite()))
	if answer, err := io.ReadAll(conn); string(answer) != "HELLO" {
		t.Errorf("got %q: %v", answer, err)
	}
	if _, err := client.Dial("tcp", address); err == nil || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("for a closed port, got %v", err)
	}
}

func TestUnsupportedRequestsAreRefused(t *testing.T) {
	client := connect(t)
	if _, err := client.Listen("tcp", "127.0.0.1:0"); err == nil {
		t.Error("a remote forward was accepted")
	}
	s := newSession(t, client, false)
	if s.RequestSubsystem("netconf") == nil {
		t.Error("an unknown subsystem was accepted")
	}
	for _, request := range []string{"window-change", "pty-req", "env"} {
		if accepted, err := s.SendRequest(request, true, []byte{1}); accepted || err != nil {
			t.Errorf("a damaged %s: accepted is %t, and the error is %v", request, accepted, err)
		}
	}
}
