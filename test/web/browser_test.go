//go:build linux

package web

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

// patience is how long anything in the browser may take on a busy machine.
const patience = 60 * time.Second

// otherHost is a name of this machine that shares no cookies with 127.0.0.1.
const otherHost = "localhost"

type fields map[string]any

// browser is a Chromium that is controlled with the DevTools protocol, through pipes.
type browser struct {
	commands *os.File

	mu      sync.Mutex
	last    int
	waiting map[int]chan message
	errors  map[string][]string // by session
}

type message struct {
	ID                    int
	SessionID, Method     string
	Params, Result, Error json.RawMessage
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startBrowser(t *testing.T) *browser {
	t.Helper()
	in, commands, err := os.Pipe()
	must(t, err)
	answers, out, err := os.Pipe()
	must(t, err)
	dir := t.TempDir()
	cmd := exec.Command("chromium", "--headless", "--remote-debugging-pipe", "--user-data-dir="+dir, "--disable-gpu", "--no-first-run",
		"--no-startup-window", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
		"--disable-dev-shm-usage", "--hide-scrollbars", "--font-render-hinting=none", "--disable-lcd-text", "--no-proxy-server",
		"--host-resolver-rules=MAP "+otherHost+" 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--ignore-certificate-errors")
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), "HOME="+dir, "TMPDIR="+dir), []*os.File{in, out}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Stderr = io.Discard // so Wait waits for the browser's other processes, too
	if err := errors.Join(cmd.Start(), in.Close(), out.Close()); err != nil {
		t.Fatalf("%v: run `make deps`", err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		must(t, errors.Join(commands.Close(), answers.Close()))
	})
	b := &browser{commands: commands, waiting: map[int]chan message{}, errors: map[string][]string{}}
	go b.read(bufio.NewReader(answers))
	return b
}

func (b *browser) read(r *bufio.Reader) {
	for {
		var m message
		data, err := r.ReadBytes(0)
		if err != nil || json.Unmarshal(data[:len(data)-1], &m) != nil {
			return
		}
		var event struct {
			Type  string
			Entry struct{ Source string }
		}
		_ = json.Unmarshal(m.Params, &event) // answers have none
		b.mu.Lock()
		if answer := b.waiting[m.ID]; answer != nil {
			answer <- m
			delete(b.waiting, m.ID)
		} else if m.Method == "Runtime.exceptionThrown" || event.Type == "error" || event.Entry.Source == "security" {
			b.errors[m.SessionID] = append(b.errors[m.SessionID], fmt.Sprintf("%.1000s", m.Params))
		}
		b.mu.Unlock()
	}
}

// takeErrors returns the exceptions and the violations of security rules in a page since the last call.
func (b *browser) takeErrors(session string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer delete(b.errors, session)
	return b.errors[session]
}

// call calls a method of a page's session, or of the browser. result may be nil.
func (b *browser) call(session, method string, params fields, result any) error {
	answer := make(chan message, 1)
	b.mu.Lock()
	b.last++
	b.waiting[b.last] = answer
	data, err := json.Marshal(fields{"id": b.last, "sessionId": session, "method": method, "params": params})
	b.mu.Unlock()
	if err != nil {
		return err
	}
	if _, err := b.commands.Write(append(data, 0)); err != nil {
		return err
	}
	select {
	case m := <-answer:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error)
		}
		return json.Unmarshal(m.Result, &result)
	case <-time.After(patience):
		return fmt.Errorf("%s: Chromium doesn't answer", method)
	}
}
