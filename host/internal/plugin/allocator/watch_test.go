//go:build unix

package allocator

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
)

func impatient(d *Driver) { d.watchInterval, d.stuckAfter = 50*time.Millisecond, 300*time.Millisecond }

// A plugin can answer health checks and still consider no updates.
func TestReportsHangingPlugin(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 3, impatient)
	problem := func() string { return f.plugin.Status().Problem }
	f.eventually("every agent is offered", func() bool { return f.fake.count(offers) == 3 })
	pid := f.plugin.Status().PID
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	f.fake.recover(1)
	f.eventually("the hanging plugin is reported", func() bool { return strings.Contains(problem(), "hasn't considered any update") })
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	f.eventually("the problem is gone", func() bool { return problem() == "" })
}

// A master that has handed over has no stream. It must be able to lead again.
func TestProblemEndsWithTheStream(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 0)
	stuck := New(f.plugin, f.fake, slog.New(slog.DiscardHandler))
	impatient(stuck)
	stuck.stats.Sent = 1
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- stuck.watch(ctx) }()
	f.eventually("the plugin is reported", func() bool { return f.plugin.Status().Problem != "" })
	end()
	if <-ended; f.plugin.Status().Problem != "" {
		t.Errorf("the problem stays: %s", f.plugin.Status().Problem)
	}
}

// lastLine is a log that keeps only its latest line.
type lastLine struct{ atomic.Value }

func (l *lastLine) Write(line []byte) (int, error) {
	l.Store(string(line))
	return len(line), nil
}

func (l *lastLine) has(text string) bool {
	line, _ := l.Load().(string)
	return strings.Contains(line, text)
}

// A tenant can have all proposals for its frameworks refused. That must not make the master unhealthy, or it would hand over.
func TestRefusalsAreOnlyLogged(t *testing.T) {
	t.Parallel()
	var log lastLine
	f := start(t, "good", 3, impatient, func(d *Driver) { d.logger = slog.New(slog.NewTextHandler(&log, nil)) })
	f.eventually("every agent is offered", func() bool { return f.fake.count(offers) == 3 })

	// Between any two checks one proposal is accepted and others are refused after it.
	for until, n := time.Now().Add(time.Second), 1; time.Now().Before(until); n++ {
		answers := append([]contract.Answer{{ID: 1, OfferID: "o"}}, slices.Repeat([]contract.Answer{{ID: 1, Refused: "late"}}, n)...)
		if f.Answer(f.Stats().Generation, answers); log.has("refused all") {
			t.Fatalf("a warning while proposals are accepted: %s", log.Load())
		}
		time.Sleep(5 * time.Millisecond)
	}

	f.eventually("the refusals are logged", func() bool {
		f.Answer(f.Stats().Generation, []contract.Answer{{ID: 1, Refused: "there is no such agent"}})
		return log.has("there is no such agent")
	})
	if p := f.plugin.Status().Problem; strings.Contains(p, "refused") {
		t.Errorf("the plugin has a problem: %s", p)
	}
}
