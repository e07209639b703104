package scheduler

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func TestClientThatHangsUpLeavesNoWorkBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		team, s := &Team{}, &session{inbox: make(chan func(), inboxSize)}
		team.session.Store(s)
		ctx, hangUp := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			_, err := ask(ctx, team, func(*core.Core) (int, error) { return 0, errors.New("it was carried out") })
			ended <- err
		}()
		hangUp()
		if synctest.Wait(); len(ended) > 0 {
			t.Fatal("the request has made room for another while it still waits")
		}
		(<-s.inbox)()
		close(s.askers[0])
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// All teams share the process, so a bug that one of them triggers must only restart that team's session.
func TestPanicRestartsOnlyTheSession(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: log})
	must(t, err)
	defer s.Close()
	masters, err := leader.New(leader.Config{Masters: []string{"127.0.0.1:1"}})
	must(t, err)
	team := &Team{Name: "web", Role: "web", Store: s, Masters: masters, Log: log}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var leading sync.WaitGroup
	defer leading.Wait()
	defer stop()
	leading.Go(func() { team.Lead(ctx, func(string, job.Change) error { return nil }) })

	var before *session
	for range 2 {
		now := team.session.Load()
		for ; now == nil || now == before; now = team.session.Load() {
			must(t, backoff.Sleep(ctx, time.Millisecond))
		}
		now.post(func() { panic("a bug") })
		before = now
	}
}

func TestLargeSubmissionsAreStoredOneByOne(t *testing.T) {
	t.Parallel()
	s := &session{inbox: make(chan func(), inboxSize), core: core.New(job.NewState(), "")}
	for range 4 {
		s.post(func() { _, _ = s.core.Submit(job.Submission{Secrets: map[string][]byte{"a": make([]byte, 2<<20)}}) })
	}
	if s.takeWaiting(); len(s.inbox) != 3 {
		t.Errorf("one step takes %d submissions", 4-len(s.inbox))
	}
}

// Each byte of a name can take six in JSON, and the limit for a team's secrets counts only one.
func TestLongNamesOfSecretsAreRefused(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("\x01", 256)
	for _, c := range []struct {
		name, value string
		want        error
	}{
		{name, "x", nil},
		{name + "a", "x", job.ErrInvalid},
		{name + "a", "", nil}, // an earlier release may have stored it
	} {
		if err := Normalize(t.Context(), &job.Submission{Secrets: map[string][]byte{c.name: []byte(c.value)}}); !errors.Is(err, c.want) {
			t.Errorf("a name of %d bytes with the value %q: got %v, want %v", len(c.name), c.value, err, c.want)
		}
	}
}

// A dropped listener can stay stuck for a long time, so it must not keep its events in memory.
func TestDroppedListenersKeepNoEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		team := &Team{Log: slog.New(slog.DiscardHandler)}
		team.session.Store(&session{})
		ctx, hangUp := context.WithCancel(t.Context())
		slow, gone := team.Events(t.Context()), team.Events(ctx)
		for range eventBuffer {
			team.publish(job.Event{})
		}
		hangUp()
		if synctest.Wait(); len(gone) > 0 || len(slow) != eventBuffer {
			t.Errorf("queued events: %d for the closed listener, %d for the slow one", len(gone), len(slow))
		}
		team.publish(job.Event{})
		if _, open := <-slow; open {
			t.Errorf("the listener that was too slow has %d events", 1+len(slow))
		}
	})
}

// Base64 can have any number of line breaks. Limits count only the decoded bytes, so those must not keep more memory.
func TestLineBreaksInSecretsTakeNoMemory(t *testing.T) {
	t.Parallel()
	var s job.Submission
	must(t, json.Unmarshal([]byte(`{"secrets":{"a":"YQ==`+strings.Repeat(`\n`, 10_000)+`"}}`), &s))
	must(t, Normalize(t.Context(), &s))
	if got := s.Secrets["a"]; string(got) != "a" || cap(got) > 16 {
		t.Errorf("got %q with room for %d bytes", got, cap(got))
	}
}

func TestJobsAreNotCheckedAfterAHangUp(t *testing.T) {
	t.Parallel()
	ctx, hangUp := context.WithCancel(t.Context())
	hangUp()
	valid := job.Spec{Name: "web", Task: job.Task{Command: "true"}}
	if err := Normalize(ctx, &job.Submission{Jobs: []job.Spec{valid, {Name: "Invalid"}}}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want it to stop after the first job", err)
	}
}
