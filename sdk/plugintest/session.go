package plugintest

import (
	"context"
	"crypto/rand"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

func (p *ablePlugin) input(c *launched, data string, end bool) error {
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.launcher.Input(ctx, &isolatorv1.InputRequest{OperationId: rand.Text(), Container: c.Container, Data: []byte(data), End: end})
	return err
}

func (p *ablePlugin) resize(c *launched, exec string) {
	ctx, cancel := p.bench.call()
	defer cancel()
	size := &isolatorv1.Terminal{Rows: 50, Columns: 132}
	_, err := p.launcher.Resize(ctx, &isolatorv1.ResizeRequest{OperationId: rand.Text(), Container: c.Container, Exec: exec, Terminal: size})
	p.must("Resize", err)
}

// resized is a shell command that turns off echo and prints the terminal's size. It prints "resized" once [ablePlugin.resize] has run.
const resized = `stty -echo -onlcr; stty size || echo none; until [ "$(stty size)" = "50 132" ]; do sleep 0.02; done; echo resized; `

func checkInput(p *ablePlugin) {
	if err := p.input(p.run(p.plan("exec sleep 1000")), "x", false); status.Code(err) != codes.NotFound {
		p.bench.fatalf("Input for a command without input returns %v, want NOT_FOUND", err)
	}
	c := p.run(p.plan("cat; exit 3", func(s *isolatorv1.Spec) { s.Input = true }))
	p.must("Input without data", p.input(c, "", false))
	p.must("Input", p.input(c, "one\n", false))
	p.prints(c, "one\n")
	p.restart()
	p.must("Input after a restart", p.input(c, "two\n", true))
	p.ends(c, p.begin(c), 3, 0)
	p.prints(c, "one\ntwo\n")
}

func checkTerminal(p *ablePlugin) {
	c := p.run(p.plan(resized+"cat >&2; exit 3", func(s *isolatorv1.Spec) { s.Input, s.Terminal = true, &isolatorv1.Terminal{Rows: 24, Columns: 80} }))
	p.prints(c, "24 80\n")
	p.restart()
	p.resize(c, "")
	p.prints(c, "24 80\nresized\n")
	p.must("Input", p.input(c, "typed\n", true))
	p.ends(c, p.begin(c), 3, 0)
	p.prints(c, "24 80\nresized\ntyped\n")
}

// session tracks one Enter call.
type session struct {
	container *launched
	id, dir   string // dir holds the session's sockets, and files with the output received on them
	ended     chan waited
	written   chan error // gets a value when stdout has ended
	leave     context.CancelFunc
}

// listen opens a Unix socket and returns its path. It calls use with the first connection.
func (p *ablePlugin) listen(dir, name string, use func(net.Conn)) string {
	path := filepath.Join(dir, name)
	listener, err := new(net.ListenConfig).Listen(p.bench.ctx, "unix", path)
	p.must("make a socket", err)
	ctx, cancel := context.WithCancel(p.bench.ctx)
	p.bench.onEnd(func() { cancel(); _ = listener.Close() })
	go func() {
		if conn, err := listener.Accept(); err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			use(conn)
		}
	}()
	return path
}

// enter starts a session and writes the given input, if any, to the command's stdin. It then closes stdin, unless there's a terminal.
func (p *ablePlugin) enter(c *launched, r *isolatorv1.EnterRequest, input string) *session {
	ctx, cancel := context.WithCancel(p.bench.ctx)
	p.bench.onEnd(cancel)
	s := &session{c, "kit-" + strings.ToLower(rand.Text()), p.bench.dataDir(), make(chan waited, 1), make(chan error, 1), cancel}
	p.sessions = append(p.sessions, s.id)
	keep := func(name string, done chan error) string {
		return p.listen(s.dir, name, func(conn net.Conn) {
			f, err := os.Create(filepath.Join(s.dir, name+".txt"))
			if err == nil {
				_, _ = io.Copy(f, conn) // if the copy fails, the check notices the missing output
				err = f.Close()
			}
			done <- err
		})
	}
	r.Container, r.Id, r.Stdout, r.Stderr = c.Container, s.id, keep("stdout", s.written), keep("stderr", make(chan error, 1))
	if input != "" {
		r.Stdin = p.listen(s.dir, "stdin", func(conn net.Conn) {
			if _, _ = io.WriteString(conn, input); r.GetTerminal() == nil {
				_ = conn.Close()
			}
		})
	}
	stream, err := p.runtime.Enter(ctx, r)
	p.must("Enter", err)
	late := time.AfterFunc(p.bench.Timeout, cancel)
	started, err := stream.Recv()
	late.Stop()
	if p.must("Enter", err); started.GetStatus() != nil {
		p.bench.fatalf("the first message of Enter has an exit status; it should say that the command has started")
	}
	go func() {
		response, err := stream.Recv()
		s.ended <- waited{response.GetStatus(), err}
	}()
	return s
}

// says waits until the session's named output stream equals want.
func (p *ablePlugin) says(s *session, name, want string) {
	p.reads("the session's "+name, func() string {
		text, _ := os.ReadFile(filepath.Join(s.dir, name+".txt")) // a missing file counts as empty
		return string(text)
	}, want, s.container)
}

// leaves waits until a session has ended, and checks its exit status.
func (p *ablePlugin) leaves(s *session, code uint32, signal int32) {
	select {
	case w := <-s.ended:
		if w.err != nil || !w.status.GetKnown() || w.status.GetCode() != code || w.status.GetSignal() != signal {
			p.bench.errorf("Enter returns %v (%v), want code %d and signal %d", w.status, w.err, code, signal)
		}
	case <-time.After(p.bench.Timeout):
		p.bench.fatalf("Enter hasn't returned after %v", p.bench.Timeout)
	}
	p.bench.eventually("the session's stdout is closed", func() bool { return len(s.written) > 0 })
}

func checkSession(p *ablePlugin) {
	c := p.run(p.plan("echo here >mark; echo running; exec sleep 1000"))
	p.prints(c, "running\n")
	s := p.enter(c, &isolatorv1.EnterRequest{Command: shellCommand(`echo $KIT $MORE; cat mark - >/dev/stdout; echo aside >&2; exit 3`, "MORE=more")}, "typed\n")
	p.says(s, "stdout", "kit more\nhere\ntyped\n")
	p.says(s, "stderr", "aside\n")
	p.leaves(s, 3, 0)
	s = p.enter(c, &isolatorv1.EnterRequest{Command: shellCommand(`cat; echo $KIT; head -c 500000 /dev/zero`, "KIT=other")}, "")
	p.leaves(s, 0, 0)
	if text, _ := os.ReadFile(filepath.Join(s.dir, "stdout.txt")); len(text) != 500006 || !strings.HasPrefix(string(text), "other\n") {
		p.bench.errorf("a session's stdout has %d bytes and starts with %.10q, want 500006 and its own value of the variable", len(text), text)
	}
	p.prints(c, "running\n")
}

func checkSessionTerminal(p *ablePlugin) {
	c := p.run(p.plan("exec sleep 1000"))
	s := p.enter(c, &isolatorv1.EnterRequest{Command: shellCommand(resized + "exec sleep 1000"), Terminal: &isolatorv1.Terminal{Rows: 24, Columns: 80}}, "")
	p.says(s, "stdout", "24 80\n")
	p.resize(c, s.id)
	p.says(s, "stdout", "24 80\nresized\n")
	p.send(c, &isolatorv1.SignalRequest{Exec: s.id, Signal: sigTerm})
	p.leaves(s, 0, sigTerm)
	p.runs(p.begin(c))
}

func checkSessionUser(p *ablePlugin) {
	p.needsRoot()
	c := p.plan("exec sleep 1000", func(s *isolatorv1.Spec) { s.Env = append(s.Env, "HOME=/root") })
	c.request.Memo = []byte("memo\xff")
	p.run(c)
	p.restart()
	ctx, cancel := p.bench.call()
	defer cancel()
	found, err := p.runtime.Inspect(ctx, &isolatorv1.InspectRequest{Container: c.Container})
	if memo := string(found.GetInspection().GetMemo()); memo != "memo\xff" {
		p.bench.fatalf("Inspect returns the memo %q (%v), want that of Launch", memo, err)
	}
	s := p.enter(c, &isolatorv1.EnterRequest{
		Command:  shellCommand(`id -u; id -G; echo $HOME; grep -e CapEff -e NoNewPrivs /proc/self/status`),
		Identity: &isolatorv1.Identity{Uid: 65534, Gid: 65534, Gids: []uint32{1}, NoNewPrivileges: true, Home: "/nowhere", FormerHome: "/root"},
	}, "")
	p.says(s, "stdout", "65534\n65534 1\n/nowhere\nCapEff:\t0000000000000000\nNoNewPrivs:\t1\n")
	p.leaves(s, 0, 0)
}

// lingers is a shell command that runs until it's killed. It holds a pipe open, so that [ablePlugin.outlasts] can detect its exit.
const lingers = `trap "" TERM HUP PIPE; exec 3>pipe; echo open; sleep 1000 & wait`

// outlasts returns a container that prints a line each time a [lingers] command ends.
func (p *ablePlugin) outlasts() *launched {
	return p.plan("mkfifo pipe; echo running; while cat pipe; do echo ended; done")
}

func checkSessionEnds(p *ablePlugin) {
	c := p.run(p.outlasts())
	p.prints(c, "running\n")
	for i, when := range []string{"the caller has left", "the plugin was killed"} {
		s := p.enter(c, &isolatorv1.EnterRequest{Command: shellCommand(lingers)}, "")
		p.says(s, "stdout", "open\n")
		if i == 0 {
			s.leave()
		} else {
			p.restart()
		}
		if !p.bench.eventually("the session's command has ended after "+when, func() bool { return strings.Count(c.output("stdout"), "ended") > i }) {
			return
		}
	}
}
