//go:build unix

package logship

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// store is a logger that fails once it has room bytes.
type store struct {
	room   int
	full   func()
	data   []byte
	closed bool
	labels map[string]string
}

func (s *store) Write(_ context.Context, r logger.WriteRequest) error {
	if s.full != nil && len(s.data) >= s.room {
		s.full()
		return errors.New("full")
	}
	s.data, s.labels = append(s.data[:r.Offset], r.Data...), r.Container.Labels
	return nil
}

func (s *store) Close(context.Context, logger.CloseRequest) error {
	s.closed = true
	return nil
}

func shell(t *testing.T, dir, line string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
}

func TestWhatHappensToTheFiles(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"printf b >>stdout": "b",
		"printf b >>stdout; mv stdout stdout.3; printf c >stdout.2; printf d >stdout": "bcd",
		"mv stdout stdout.2; : >stdout.1; printf c >stdout":                           "c",
		"printf c >stdout.1; printf d >new; mv new stdout":                            "(gap)cd",
		"printf b >stdout":                          "(gap)b",
		"printf secret >other; ln -sf other stdout": "",
		"printf secret >other; ln -f other stdout":  "",
		"rm stdout; mkfifo stdout":                  "",
		"rm stdout; mkdir stdout":                   "",
		"mv stdout stdout.1; truncate -s 1T stdout": "",
	} {
		dir, buffer := t.TempDir(), make([]byte, 64)
		shell(t, dir, "printf aaa >stdout")
		p, err := position{Stream: "stdout"}.read(dir, buffer)
		shell(t, dir, line)
		got := ""
		for err == nil && len(p.data) > 0 && len(got) < 100 {
			if p, err = p.next.read(dir, buffer); p.gap {
				got += "(gap)"
			}
			got += string(p.data)
		}
		if got != want || err != nil {
			t.Errorf("after %q: got %q, %v; want %q", line, got, err, want)
		}
	}
}

// A task can rename any file in its sandbox, including one that it can't read.
func TestFilesOfOthers(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{"chmod 600 stdout": "", "chmod 644 stdout": "text", "chmod 600 stdout; chown 65534 stdout": "text"} {
		dir := t.TempDir()
		shell(t, dir, "chown 65534:65534 .; printf text >stdout; "+line)
		if p, err := (position{Stream: "stdout"}).read(dir, make([]byte, 64)); string(p.data) != want || err != nil {
			t.Errorf("after %q: got %q, %v; want %q", line, p.data, err, want)
		}
	}
}

func TestNextAgentContinues(t *testing.T) {
	t.Parallel()
	sandbox, folder, log := t.TempDir(), t.TempDir(), slog.New(slog.DiscardHandler)
	shell(t, sandbox, "printf a >stdout.1; printf b >stdout")
	ctx, stop := context.WithCancel(t.Context())
	to := &store{room: 1, full: stop}
	s := New(to, folder, log)
	if err := s.Follow(ctx, logger.Container{ID: "c", Labels: map[string]string{"team": "web"}}, "", sandbox); err != nil {
		t.Fatal(err)
	}
	s.Wait()
	to.full, to.labels, to.data[0] = nil, nil, 'A' // it stays if the byte isn't sent again
	shell(t, folder, "printf '{' >c.json.new")
	s = New(to, folder, log)
	for _, id := range s.Recover(t.Context()) {
		s.End(id)
	}
	s.Wait()
	if left, _ := os.ReadDir(folder); string(to.data) != "Ab" || !to.closed || len(left) > 0 {
		t.Errorf("the logger has %q, closed: %v; records: %v", to.data, to.closed, left)
	}
	if to.labels["team"] != "web" {
		t.Errorf("the logger got the labels %v", to.labels)
	}
}

// stuck is a logger that never answers.
type stuck struct{ logger.Logger }

func (stuck) Write(ctx context.Context, _ logger.WriteRequest) error {
	<-ctx.Done()
	return ctx.Err()
}

// Tasks can write faster than a logger reads. Nobody is charged for them after their end, so their labels must not take memory.
// The test measures the whole process, so it isn't parallel.
func TestLabelsOfWaitingContainers(t *testing.T) {
	sandbox, labels := t.TempDir(), map[string]string{}
	shell(t, sandbox, "printf a >stdout")
	for i := range 256 {
		labels[strconv.Itoa(i)] = ""
	}
	ctx, stop := context.WithCancel(t.Context())
	s := New(stuck{}, t.TempDir(), slog.New(slog.DiscardHandler))
	defer s.Wait()
	defer stop()
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range 1000 {
		if err := s.Follow(ctx, logger.Container{ID: strconv.Itoa(i), Labels: labels}, "", sandbox); err != nil {
			t.Fatal(err)
		}
		s.End(strconv.Itoa(i))
	}
	runtime.GC()
	if runtime.ReadMemStats(&after); after.HeapAlloc > before.HeapAlloc+12<<20 {
		t.Errorf("1,000 containers take %d MiB", (after.HeapAlloc-before.HeapAlloc)>>20)
	}
}

// choosy is a logger that reports each call, and answers only those about the container "bystander".
type choosy struct {
	logger.Logger
	calls chan string
}

func (c choosy) Write(ctx context.Context, r logger.WriteRequest) error {
	if c.calls <- r.Container.ID; r.Container.ID != "bystander" {
		<-ctx.Done()
	}
	return ctx.Err()
}

// A principal whose output keeps the logger busy doesn't keep others waiting, also after a restart of the agent.
func TestBusyPrincipal(t *testing.T) {
	t.Parallel()
	sandbox, folder, log := t.TempDir(), t.TempDir(), slog.New(slog.DiscardHandler)
	shell(t, sandbox, "printf a >stdout")
	ended, end := context.WithCancel(t.Context())
	end()
	s := New(stuck{}, folder, log)
	for i := range 2 * maxCalls {
		if err := s.Follow(ended, logger.Container{ID: strconv.Itoa(i)}, "mallory", sandbox); err != nil {
			t.Fatal(err)
		}
	}
	s.Wait()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	to := choosy{calls: make(chan string, 100)}
	s = New(to, folder, log)
	defer s.Wait()
	defer stop()
	next := func() string {
		select {
		case id := <-to.calls:
			return id
		case <-ctx.Done():
			return "nobody"
		}
	}
	s.Recover(ctx)
	for range maxCalls {
		next()
	}
	if err := s.Follow(ctx, logger.Container{ID: "bystander"}, "", sandbox); err != nil {
		t.Fatal(err)
	}
	if id := next(); id != "bystander" || ctx.Err() != nil {
		t.Errorf("the next call is about %s; %v", id, ctx.Err())
	}
}
