//go:build unix

package launcher

import (
	"errors"
	"io"
	"os"
	goruntime "runtime"
	"testing"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// endedSession returns a session that has written "hi" and ended. Pass an error to mark it as one that never started.
func endedSession(t *testing.T, l *Launcher, failure error) *container {
	t.Helper()
	c, plan := l.newContainer("session", record{Debug: true}), newMerged()
	if err := preparePipes(t.Context(), c, plan); err != nil {
		t.Fatal(err)
	}
	if _, err := plan.stdout.WriteString("hi"); err != nil {
		t.Fatal(err)
	}
	plan.closeOutput()
	c.failure = failure
	c.end()
	return c
}

// Nobody is charged for a container that has ended. So output that nobody reads must not keep it or its ancestors in memory.
func TestUnreadOutputKeepsNoContainer(t *testing.T) {
	t.Parallel()
	l, err := New(Config{Instance: "test", RuntimeDir: t.TempDir(), InitPath: "/bin/sh", FetchPath: "/bin/sh"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	task := l.newContainer("task", record{Heritage: heritage{Sandbox: t.TempDir()}})
	unread, err := l.openTail(task, "stdout", true)
	if err != nil {
		t.Fatal(err)
	}
	defer unread.Close()
	session := endedSession(t, l, nil)
	task.addChild(session)
	l.linger(session)
	task.cancel(nil)
	session.cancel(nil)

	kept := weak.Make(task)
	if goruntime.GC(); kept.Value() != nil {
		t.Error("the container is still in memory")
	}
	output, err := l.Output(t.Context(), "session", true)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Stdout.Close()
	defer output.Stderr.Close()
	if got, err := io.ReadAll(output.Stdout); string(got) != "hi" || err != nil {
		t.Errorf("a late client gets %q, %v", got, err)
	}
}

// A client can launch thousands of sessions that fail. They must not wait for a reader.
func TestFailedSessionLeavesNothing(t *testing.T) {
	t.Parallel()
	l, err := New(Config{Instance: "test", RuntimeDir: t.TempDir(), InitPath: "/bin/sh", FetchPath: "/bin/sh"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := endedSession(t, l, errors.New("refused"))
	l.linger(c)
	if _, err := l.Output(t.Context(), c.id, true); !errors.Is(err, containerizer.ErrUnknownContainer) {
		t.Errorf("the session is still known: %v", err)
	}
	for _, pipe := range c.attached.pipes {
		if err := pipe.Close(); !errors.Is(err, os.ErrClosed) {
			t.Error("a pipe is still open")
		}
	}
}
