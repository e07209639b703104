package rollout

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// service is a job with four instances, which always gets the resources that it asks for.
// An instance crashes if its command is "crash", hangs if it's "hang", and otherwise serves.
type service struct {
	*Rollouts

	t *testing.T
	e *cache.Entry
	// most is the highest number of instances since the last deployment began. fewest is the lowest number that were serving.
	most, fewest int
}

// newService returns a service whose first version is deployed.
func newService(t *testing.T) *service {
	t.Helper()
	st := &step.State{Now: time.Unix(1e9, 0)}
	fl := fleet.New(st, nil)
	fl.Connect("")
	vs := volume.New(st, fl, nil, nil)
	ps, c := placement.New(st, fl, vs), cache.New(st, fl, vs)
	c.OnEnd = func(*cache.Entry, *job.Instance) {}
	s := &service{Rollouts: New(st, fl, vs, ps, c, queue.New(st, fl, vs, ps, c, nil)), t: t, e: &cache.Entry{Job: job.Job{Name: "web"}}}
	s.deploy("old", "")
	s.is(job.Succeeded, "old old old old")
	return s
}

// deploy deploys a version with the given command and update settings (in JSON), and lets 15 minutes pass.
func (s *service) deploy(command, update string) {
	s.t.Helper()
	v := &job.Version{}
	if err := json.Unmarshal(fmt.Appendf(nil, `{"name": "web", "count": 4, "task": {"command": %q}, "update": {%s}}`, command, update), &v.Spec); err != nil {
		s.t.Fatal(err)
	}
	if err := v.Spec.Normalize(); err != nil {
		s.t.Fatal(err)
	}
	s.Deploy(s.e, v, s.NewID())
	s.most, s.fewest = 0, 4
	s.pass()
}

func (s *service) pass() {
	for range 15 * 60 {
		s.Now, s.Budget = s.Now.Add(time.Second), step.Limit
		for _, i := range s.cache.Instances {
			switch command := s.e.TaskOf(i).Command; {
			case i.Phase == job.Killing, command == "crash":
				s.cache.End(i, job.Failed)
			case command != "hang":
				s.cache.Enter(i, job.Running)
			}
		}
		s.cache.Touch(s.e)
		s.Review(s.cache.Next())
		for _, d := range s.e.Demands {
			for _, index := range d.Indexes {
				s.cache.Add(s.e, &job.Instance{
					ID: s.NewID(), Job: "web", Revision: d.Version.Revision, Index: index, Phase: job.Starting, Launched: s.Now,
					Trial: s.e.Deployment.Trial && d.Version == s.e.Current(),
				})
			}
		}
		s.most, s.fewest = max(s.most, len(s.e.Instances)), min(s.fewest, job.Count(s.e.Instances, (*job.Instance).Serving))
	}
}

// is checks the deployment's phase and the instances' commands.
func (s *service) is(phase job.Phase, want string) {
	s.t.Helper()
	var commands []string
	for _, i := range s.cache.Instances {
		commands = append(commands, s.e.TaskOf(i).Command)
	}
	slices.Sort(commands)
	if got := strings.Join(commands, " "); s.e.Deployment.Phase != phase || got != want {
		s.t.Fatalf("got %q and %+v, want %q and %s", got, s.e.Deployment, want, phase)
	}
}

func TestUpdateUsesItsLimitsAndKeepsThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ surge, unavailable int }{{1, 0}, {3, 0}, {0, 1}, {0, 2}, {2, 1}} {
		s := newService(t)
		s.deploy("new", fmt.Sprintf(`"max_surge": %d, "max_unavailable": %d`, c.surge, c.unavailable))
		s.is(job.Succeeded, "new new new new")
		if s.most != 4+c.surge || s.fewest != 4-c.unavailable {
			t.Errorf("%+v: there were up to %d instances, and at least %d served", c, s.most, s.fewest)
		}
	}
}

func TestFailedUpdateIsRolledBack(t *testing.T) {
	t.Parallel()
	for command, why := range map[string]string{"crash": "keep failing", "hang": "no progress for 10m"} {
		s := newService(t)
		s.deploy(command, "")
		s.is(job.Succeeded, "old old old old")
		if reason := s.e.Current().Reason; !s.e.Deployment.Rollback || !strings.Contains(reason, why) || s.fewest != 4 {
			t.Errorf("%s: the reason is %q, and at least %d served", command, reason, s.fewest)
		}
	}
}

func TestCanaryWaitsToBePromoted(t *testing.T) {
	t.Parallel()
	s := newService(t)
	s.deploy("new", `"strategy": "canary"`)
	s.is(job.Paused, "new old old old old")
	s.Promote(s.e)
	s.pass()
	s.is(job.Succeeded, "new new new new")
}

func TestRolloutTransitions(t *testing.T) {
	t.Parallel()
	allowed := map[job.Phase]string{
		"":            "pending running succeeded",
		job.Pending:   "running stopped",
		job.Running:   "paused succeeded failed stopped",
		job.Paused:    "running stopped",
		job.Failed:    "succeeded",
		job.Succeeded: "", job.Stopped: "",
	}
	s := newService(t)
	for from := range allowed {
		for to := range allowed {
			want, events := from, 0
			if slices.Contains(strings.Fields(allowed[from]), string(to)) {
				want, events = to, 1
			}
			s.e.Deployment.Phase, s.Out.Events = from, nil
			if s.SetPhase(s.e, to, ""); s.e.Deployment.Phase != want || len(s.Out.Events) != events {
				t.Errorf("from %q to %q: it's %q, with %d events", from, to, s.e.Deployment.Phase, len(s.Out.Events))
			}
		}
	}
}
