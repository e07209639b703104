//go:build linux

package linux_test

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// connect connects to the control socket of the rig's only container.
func (r *rig) connect() net.Conn {
	r.t.Helper()
	sockets, err := filepath.Glob(filepath.Join(r.config.RuntimeDir, r.config.Instance+".control", "*"))
	if err != nil || len(sockets) != 1 {
		r.t.Fatal(sockets, err)
	}
	folder, err := os.Open(filepath.Dir(sockets[0]))
	if err != nil {
		r.t.Fatal(err)
	}
	defer folder.Close()
	conn, err := net.Dial("unix", "/proc/self/fd/"+itoa(int(folder.Fd()))+"/"+filepath.Base(sockets[0]))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// ask sends a request and returns the reply.
func ask(t *testing.T, conn net.Conn, request initproto.Message) initproto.Message {
	t.Helper()
	if _, err := conn.Write(initproto.AppendMessage(nil, request)); err != nil {
		t.Fatal(err)
	}
	reply, err := initproto.ReadMessage(func(b []byte) error {
		_, err := io.ReadFull(conn, b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return reply
}

// An agent that is newer than mezzo-init learns that its request is unknown. Clients that send nothing or nonsense, and signals to
// mezzo-init itself, have no effect.
func TestControlSocket(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	// The second trap mustn't exit, because a shell can run it in the middle of the first one.
	spec := r.shell("controlled", "trap 'echo usr1' USR1; trap 'over=1' TERM; echo ready; until [ $over ]; do sleep 0.01; done; exit 7")
	r.c.Launch(context.Background(), spec)
	started := want[containerizer.Started](r, spec.ID)
	until(t, "the traps", func() bool { return r.read(spec.ID, "stdout") == "ready\n" })

	newer := initproto.Message{Version: initproto.ControlVersion + 1, Kind: 99, Body: []byte("something new")}
	if reply := ask(t, r.connect(), newer); reply.Kind != initproto.Unsupported || reply.Version != initproto.ControlVersion {
		t.Errorf("an unknown request: %+v", reply)
	}
	if reply := ask(t, r.connect(), initproto.SignalRequest(10000)); reply.Kind != initproto.Failed {
		t.Errorf("an unknown signal: %+v", reply)
	}
	if _, err := r.connect().Write([]byte("GET / HTTP/1.1\r\n\r\n")); err != nil {
		t.Error(err)
	}
	r.connect() // and says nothing
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if err := syscall.Kill(started.Pid, s); err != nil {
			t.Error(err)
		}
	}
	for _, s := range []syscall.Signal{syscall.SIGUSR1, syscall.SIGTERM} {
		begun := time.Now()
		if err := r.c.Kill(context.Background(), spec.ID, s); err != nil {
			t.Error(err)
		}
		if took := time.Since(begun); took > time.Second/2 {
			t.Errorf("the agent had to wait %v", took)
		}
	}
	if exited := want[containerizer.Exited](r, spec.ID); exited.WaitStatus != 7<<8 {
		t.Errorf("%+v", exited)
	}
	if out := r.read(spec.ID, "stdout"); out != "ready\nusr1\n" {
		t.Errorf("the signals came in another order, or not: %q", out)
	}
}

// No task can reach a control socket, not even as root.
func TestControlSocketsAreHidden(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.c.Launch(context.Background(), r.shell("victim", "sleep 300"))
	want[containerizer.Started](r, "victim")
	r.connect()
	for _, user := range []string{"root", "nobody"} {
		spec := r.shell("attacker-"+user, "find "+r.config.RuntimeDir+" -type s")
		spec.User = user
		if _, stdout, _ := r.runToEnd(spec); strings.Contains(stdout, ".control") {
			t.Errorf("%s sees %s", user, stdout)
		}
	}
}

// A machine that shuts down sends signals to all processes. A visitor survives them, but its command doesn't.
func TestVisitorSurvivesSignals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("parent", "exec sleep 1000"))
	visitor := r.launch(debug("parent", "visitor", "echo; exec sleep 1000"))
	if _, err := r.output("visitor", true).Stdout.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if err := syscall.Kill(visitor, s); err != nil {
			t.Error(err)
		}
	}
	if err := r.c.Kill(t.Context(), "visitor", syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if status := r.end("visitor"); status != int(syscall.SIGTERM) {
		t.Errorf("got status %d, want SIGTERM", status)
	}
}
