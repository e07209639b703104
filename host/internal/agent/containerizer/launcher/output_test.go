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
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// endedSession returns a session that has written "hi" and ended. Pass an error to mark it as one that never started.
func endedSession(t *testing.T, l *Launcher, failure error) *container {
	t.Helper()
	c := l.newContainer("session", record{Debug: true})
	var streams [3]*stream
	for n := 1; n < len(streams); n++ {
		var err error
		if streams[n], err = l.newStream(false); err != nil {
			t.Fatal(err)
		}
		theirs, err := proc.Connect(streams[n].path)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = theirs.WriteString("hi")
		theirs.Close()
	}
	if err := c.attached.takeStreams(streams); err != nil {
		t.Fatal(err)
	}
	c.failure = failure
	c.end()
	return c
}

// Nobody is charged for a container that has ended. So output that nobody reads must not keep it or its ancestors in memory.
func TestUnreadOutputKeepsNoContainer(t *testing.T) {
	t.Parallel()
	l, err := New(Config{Instance: "test", RuntimeDir: t.TempDir(), InitPath: "/bin/sh", FetchPath: "/bin/sh", Runtime: unusedRuntime})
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
	l, err := New(Config{Instance: "test", RuntimeDir: t.TempDir(), InitPath: "/bin/sh", FetchPath: "/bin/sh", Runtime: unusedRuntime})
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

// unusedRuntime gets no calls.
var unusedRuntime = containerizer.IsolatorInstance{Launcher: struct{ containerizer.Launcher }{}}
