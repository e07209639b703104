package follower

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const machine = "10.0.0.1:5050"

// revision returns a file in which a change of level takes a restart, and a change of endpoint a reload.
func revision(number int, level, endpoint string) clusterfile.Revision {
	return clusterfile.Revision{Number: number, Text: fmt.Sprintf(`machines "all" {
  log { level = %q }
  plugin "logger" "otlp" {
    config { endpoint = %q }
  }
}`, level, endpoint)}
}

var (
	first     = revision(1, "info", "a")
	restarted = revision(2, "debug", "a")
	reloaded  = revision(2, "info", "b")
)

// rig is an agent under a supervisor, with real files. It has kept revision 1. Each fault affects only revision 2.
type rig struct {
	t         *testing.T
	member    *clusterfile.Member
	documents *replica.Replica

	mu       sync.Mutex
	fault    string
	events   []string
	follower *Follower
	stop     func()
}

func withRig(t *testing.T, test func(*rig)) {
	t.Helper()
	withRigFor(t, "agent", test)
}

func withRigFor(t *testing.T, daemon string, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		r := &rig{t: t}
		r.must(os.WriteFile(filepath.Join(dir, daemon+".hcl"), []byte("follow_cluster = true\n"), 0o600))
		r.must(os.WriteFile(filepath.Join(dir, clusterfile.RecordFile), []byte(`{"address":"10.0.0.1","port":5050,"traits":{}}`), 0o600))
		r.must(os.Mkdir(filepath.Join(dir, daemon), 0o700))
		var err error
		r.member, err = clusterfile.MemberOf(filepath.Join(dir, daemon+".hcl"))
		r.must(err)
		r.must(write(r.member.StateFile(), clusterfile.State{Kept: first}))
		r.documents, _ = replica.Open("")
		r.share(clusterfile.Document{Current: first})
		r.start()
		defer func() { r.stop() }()
		r.expect(time.Second, "start 1")
		test(r)
	})
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) share(d clusterfile.Document) {
	data, _ := json.Marshal(d)
	r.must(r.documents.Apply(document.Update{Put: []document.Document{{Key: replica.ClusterFile, Version: 1, Data: data}}}))
}

func (r *rig) trial(to clusterfile.Revision) {
	r.share(clusterfile.Document{Current: first, Assignments: []clusterfile.Assignment{onTrial(to, "a")}})
}

func (r *rig) start() {
	ctx, cancel := context.WithCancel(r.t.Context())
	var supervisor sync.WaitGroup
	r.stop = func() { cancel(); supervisor.Wait() }
	supervisor.Go(func() {
		err := ErrRestart
		for errors.Is(err, ErrRestart) {
			err = Run(ctx, r.member.OwnFile, slog.New(slog.DiscardHandler), r.daemon)
		}
		if err != nil {
			r.t.Errorf("the daemon failed: %v", err)
		}
	})
}

// do records an action, and returns an error if it's the faulty one.
func (r *rig) do(action string, revision clusterfile.Revision) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if action == "start" || action == "reload" || action == "check" {
		r.events = append(r.events, fmt.Sprint(action, " ", revision.Number))
	}
	if action == r.fault && revision.Number == 2 {
		return errors.New("broken " + action + "\n   3 | token = \"secret\"")
	}
	return nil
}

func (r *rig) setFault(action string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = action
}

func (r *rig) daemon(ctx context.Context, f *Follower) error {
	state, err := r.member.State()
	r.mu.Lock()
	r.follower = f
	r.mu.Unlock()
	if err = errors.Join(err, r.do("start", state.Running())); err != nil {
		return err
	}
	if r.do("hang", state.Running()) != nil {
		<-r.t.Context().Done()
		return nil
	}
	f.Follow(Daemon{
		Log: slog.New(slog.DiscardHandler), Documents: r.documents,
		Contact: func(context.Context) error { return r.do("contact", state.Running()) },
		Prepare: func(ctx context.Context, to clusterfile.Revision) error {
			if r.do("slow download", to) != nil {
				<-ctx.Done()
			}
			return r.do("download", to)
		},
		Reload: func(_ context.Context, to clusterfile.Revision, _ []replica.SettingChange) error {
			return r.do("reload", to)
		},
		Check: func(_ context.Context, m *clusterfile.Member, from, to clusterfile.Revision) replica.SettingsCheck {
			c, _ := m.Compare(from, to)
			_ = r.do("check", to)
			return c
		},
	})
	<-ctx.Done()
	return nil
}

// expect lets time pass, checks what the daemon has done meanwhile, and returns its follower.
func (r *rig) expect(wait time.Duration, want ...string) *Follower {
	r.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.events, want) {
		r.t.Fatalf("the daemon did %q, want %q", r.events, want)
	}
	r.events = nil
	return r.follower
}

func (r *rig) expectFailure(f *Follower, reason string) {
	r.t.Helper()
	got := f.Report()
	if got.Failure != nil && strings.Contains(got.Failure.Reason, "secret") {
		r.t.Errorf("the reason has a line of the machine's own file: %s", got.Failure.Reason)
	}
	if got.Revision != 1 || got.Failure == nil || !strings.Contains(got.Failure.Reason, reason) {
		r.t.Fatalf("the daemon reports revision %d and %+v, want revision 1 and %q", got.Revision, got.Failure, reason)
	}
}

func TestConfirmedTrialIsKept(t *testing.T) {
	t.Parallel()
	for to, want := range map[clusterfile.Revision][]string{restarted: {"start 2"}, reloaded: {"reload 2"}, revision(2, "info", "a"): nil} {
		withRig(t, func(r *rig) {
			r.trial(to)
			if f := r.expect(time.Second, want...); f.Report().Revision != 2 || f.Report().Trial != "a" || f.Lack() != "" {
				r.t.Fatalf("in the trial, the report is %+v, and the lack %q", f.Report(), f.Lack())
			}
			r.share(clusterfile.Document{Current: to})
			if got := r.expect(10 * time.Minute).Report(); got.Revision != 2 || got.Trial != "" {
				r.t.Fatalf("after the trial, the report is %+v", got)
			}
			r.stop()
			r.start()
			r.expect(time.Second, "start 2")
		})
	}
}

func TestDaemonGoesBack(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		to            clusterfile.Revision
		fault, reason string
		want          []string
	}{
		{restarted, "", "wasn't confirmed within 1m0s", []string{"start 2", "start 1"}},
		{restarted, "download", "broken download", nil},
		{restarted, "start", "broken start", []string{"start 2", "start 1"}},
		{restarted, "hang", "hasn't finished starting", []string{"start 2", "start 1"}},
		{restarted, "contact", "broken contact", []string{"start 2", "start 1"}},
		{reloaded, "", "wasn't confirmed", []string{"reload 2", "reload 1"}},
		{reloaded, "reload", "broken reload", []string{"reload 2", "reload 1"}},
	} {
		withRig(t, func(r *rig) {
			r.setFault(c.fault)
			r.trial(c.to)
			r.expectFailure(r.expect(5*time.Minute, c.want...), c.reason)
			r.share(clusterfile.Document{Current: first})
			if got := r.expect(time.Second).Report(); got.Failure != nil {
				r.t.Errorf("the daemon still reports %+v", got.Failure)
			}
		})
	}
}

func TestSecondStartEndsTrial(t *testing.T) {
	t.Parallel()
	for to, want := range map[clusterfile.Revision]string{restarted: "start 2", reloaded: "reload 2"} {
		withRig(t, func(r *rig) {
			r.trial(to)
			r.expect(time.Second, want)
			r.stop()
			r.start()
			r.expectFailure(r.expect(time.Second, "start 1"), "crashed or was stopped")
		})
	}
}

func TestDaemonGoesBackOnFullDisk(t *testing.T) {
	t.Parallel()
	withRig(t, func(r *rig) {
		r.trial(restarted)
		r.expect(time.Second, "start 2")
		r.must(os.Mkdir(r.member.StateFile()+".new", 0o700)) // no write succeeds from now on
		r.expectFailure(r.expect(2*time.Minute, "start 1"), "disk was full")
	})
}

// The daemon's copy of the document confirms the revision from the start, but that proves nothing while the daemon is cut off.
func TestConfirmedRevisionNeedsContact(t *testing.T) {
	t.Parallel()
	withRig(t, func(r *rig) {
		r.setFault("contact")
		r.share(clusterfile.Document{Current: restarted})
		if f := r.expect(time.Minute, "start 2"); f.Lack() != unheard || f.Report().Revision != 1 {
			r.t.Errorf("without contact, the report is %+v, and the lack %q", f.Report(), f.Lack())
		}
		f := r.expect(time.Minute+5*time.Second, "start 1")
		if r.expectFailure(f, "broken contact"); !strings.Contains(f.Lack(), "lacks revision 2") {
			r.t.Errorf("the lack is %q", f.Lack())
		}
		r.setFault("")
		if f := r.expect(10*time.Second, "start 2"); f.Lack() != "" || f.Trying() || f.Report().Revision != 2 {
			r.t.Errorf("after the retry, the report is %+v, and the lack %q", f.Report(), f.Lack())
		}
	})
}

func TestProposalIsCheckedOnce(t *testing.T) {
	t.Parallel()
	withRig(t, func(r *rig) {
		r.share(clusterfile.Document{Current: first, Proposal: &clusterfile.Proposal{ID: "p", Revision: reloaded}})
		if c := r.expect(time.Minute, "check 2").Report().Check; c == nil || c.Proposal != "p" || c.Effect != replica.ReloadPlugins {
			r.t.Errorf("the answer is %+v", c)
		}
	})
}

func TestDaemonSaysThatItMayRestart(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string][]string{"slow download": nil, "hang": {"start 2"}, "contact": {"start 2"}} {
		withRig(t, func(r *rig) {
			r.setFault(fault)
			r.share(clusterfile.Document{Current: restarted})
			if got := r.expect(time.Second, want...).Report(); !got.Changing {
				r.t.Errorf("%s: the report is %+v", fault, got)
			}
			r.share(clusterfile.Document{Current: first})
			time.Sleep(time.Hour) // a daemon that hangs can't be stopped before it has gone back
		})
	}
}

func TestMasterDoesntRetryDuringACommand(t *testing.T) {
	t.Parallel()
	withRigFor(t, "master", func(r *rig) {
		r.setFault("start")
		r.share(clusterfile.Document{Current: restarted, Lease: &clusterfile.Lease{Until: time.Now().Add(time.Minute)}})
		r.expect(59*time.Second, "start 2", "start 1")
		r.expect(5*time.Second, "start 2", "start 1")
	})
}
