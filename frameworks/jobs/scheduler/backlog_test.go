package scheduler

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// stuckSession runs a session whose calls are never sent. Use it in a synctest bubble.
func stuckSession(t *testing.T) *session {
	t.Helper()
	data, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { data.Close() })
	team := &Team{Role: "*", Store: data, Log: slog.New(slog.DiscardHandler)}
	s := &session{
		team: team, commit: func(string, job.Change) error { return nil }, framework: framework.New(nil, framework.Config{}),
		inbox: make(chan func(), inboxSize), suppressed: true, core: core.New(job.NewState(), "seed"), offers: map[string]resource.Resources{},
		unwanted: map[string]bool{},
	}
	team.session.Store(s)
	go func() { _ = s.loop(t.Context()) }()
	return s
}

func submit(t *testing.T, s *session, count int, command string) {
	t.Helper()
	_, err := s.team.Submit(t.Context(), job.Submission{Jobs: []job.Spec{{Name: "a", Count: &count, Task: job.Task{Command: command}}}})
	must(t, err)
}

func TestWaitingLaunchesAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const size, limit = 60 << 10, 16 << 20
		s := stuckSession(t)
		submit(t, s, job.MaxCount, strings.Repeat("x", size))
		for n := range 20 {
			s.handlers().Event(&calls.Event{Offers: &calls.Event_Offers{Offers: []*mesos.Offer{{
				Id: &mesos.OfferID{Value: new(strconv.Itoa(n))}, Hostname: new("node"), AgentId: &mesos.AgentID{Value: new("agent")},
				Resources: []*mesos.Resource{framework.Scalar("cpus", 100), framework.Scalar("mem", 100_000)},
			}}}})
			synctest.Wait()
		}
		if _, tasks := s.framework.Unsent(); tasks*size > limit || tasks*size < limit/2 {
			t.Errorf("%d tasks with %d MiB are waiting, want nearly %d MiB", tasks, tasks*size>>20, limit>>20)
		}
	})
}

func TestRequestsDoNotPileUpCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := stuckSession(t)
		for n := range fullBacklog + 100 {
			submit(t, s, 1-n%2, "true")
		}
		if waiting, _ := s.framework.Unsent(); waiting != fullBacklog {
			t.Errorf("%d calls are waiting, want %d", waiting, fullBacklog)
		}
	})
}

func TestReplacedOffersDoNotPileUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, drained := stuckSession(t), framework.New(nil, framework.Config{})
		id := func(n int) *mesos.OfferID { return &mesos.OfferID{Value: new(strconv.Itoa(n))} }
		for n := range fullBacklog + 100 {
			s.handlers().Event(&calls.Event{Rescind: &calls.Event_Rescind{OfferId: id(n - 1)}})
			s.handlers().Event(&calls.Event{Offers: &calls.Event_Offers{Offers: []*mesos.Offer{{Id: id(n), Hostname: new("node"), AgentId: &mesos.AgentID{Value: new("agent")}}}}})
			synctest.Wait()
		}
		if waiting, _ := s.framework.Unsent(); waiting != fullBacklog || len(s.unwanted)+len(s.offers) != 1 {
			t.Errorf("%d calls and %d offers are waiting, want %d and 1", waiting, len(s.unwanted)+len(s.offers), fullBacklog)
		}
		s.post(func() { s.framework = drained })
		synctest.Wait()
		if waiting, _ := drained.Unsent(); waiting != 1 {
			t.Errorf("%d calls were made once there was room, want one DECLINE", waiting)
		}
	})
}

// Nothing else may cause a step when the master takes the calls: listing the agents can fail, and is rare in large clusters.
func TestPutOffReviveNeedsNoEvent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, drained := stuckSession(t), framework.New(nil, framework.Config{})
		s.post(func() {
			for range fullBacklog {
				s.framework.Suppress()
			}
		})
		submit(t, s, 1, "true")
		synctest.Wait()
		s.post(func() {
			s.core.Subscribed("id", "")
			s.commit = func(string, job.Change) error { // the step has seen the full backlog by then
				s.framework = drained
				return nil
			}
		})
		time.Sleep(time.Second) // on synctest's fake clock
		if waiting, _ := drained.Unsent(); waiting != 2 {
			t.Errorf("%d calls were made, want one REVIVE and one REQUEST", waiting)
		}
	})
}

func TestSessionCatchesUpAfterBacklog(t *testing.T) {
	t.Parallel()
	s := &session{}
	s.backlog.add(placement.Launch{Size: 100})
	s.backlog.add(placement.Launch{Size: 1})
	if size := s.backlog.update(fullBacklog, 1); size != taskSize+1 {
		t.Errorf("the last task has %d bytes", size)
	}
	for n, tt := range []struct {
		waiting          int
		out              core.Output
		revive, suppress bool
	}{
		{fullBacklog, core.Output{Wanting: true, Effects: step.Effects{Revive: true}}, false, false},
		{0, core.Output{Wanting: true}, true, false},
		{0, core.Output{Wanting: true}, false, false},
		{fullBacklog, core.Output{}, false, false},
		{0, core.Output{}, false, true},
	} {
		s.backlog.update(tt.waiting, 0)
		if revive, suppress := s.offerCalls(tt.out); revive != tt.revive || suppress != tt.suppress {
			t.Errorf("step %d: revive is %t, and suppress %t", n, revive, suppress)
		}
	}
}
