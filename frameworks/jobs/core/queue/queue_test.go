package queue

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
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// team is a queue with two agents, a and b, which have 2 CPUs each. All jobs are batch jobs that need one CPU per instance.
type team struct {
	*Queue

	t *testing.T
}

func newTeam(t *testing.T) *team {
	s := &step.State{Now: time.Unix(1e9, 0)}
	fl := fleet.New(s, nil)
	vs := volume.New(s, fl, nil, nil)
	c := cache.New(s, fl, vs)
	c.OnEnd = func(*cache.Entry, *job.Instance) {}
	tm := &team{t: t}
	tm.Queue = New(s, fl, vs, placement.New(s, fl, vs), c, tm.start)
	tm.list()
	return tm
}

// start implements the queue's Launcher callback. It creates an instance on the candidate's agent.
func (tm *team) start(e *cache.Entry, d *placement.Demand, at *placement.Candidate, _ int) *job.Instance {
	i := &job.Instance{ID: tm.NewID(), Job: e.Name, Index: d.Indexes[0], Agent: at.Agent.ID, Phase: job.Starting, Launched: tm.Now}
	at.Room.Take(at.Need, i.ID)
	tm.cache.Add(e, i)
	d.Indexes, at.Launches = d.Indexes[1:], append(at.Launches, placement.Launch{Instance: *i})
	tm.NoteLaunch(e)
	return i
}

// list gives the queue an up-to-date agent list, as the master would.
func (tm *team) list() {
	total, err := resource.Parse("cpus:2;mem:4096;disk:4096;ports:[1000-1999]", "*")
	if err != nil {
		tm.t.Fatal(err)
	}
	room := fleet.NewRoom(total)
	agents := map[string]*fleet.Agent{"a": {ID: "a", Host: "a", Total: room, Free: room}, "b": {ID: "b", Host: "b", Total: room, Free: room}}
	for _, i := range tm.cache.Instances {
		agents[i.Agent].Free.Take(fleet.NeedOf(tm.cache.Jobs[i.Job].TaskOf(i)), i.ID)
	}
	tm.fleet.SetList(step.Sorted(agents))
	tm.FindOthers()
}

// submit adds a job, one second after the previous job. fields holds extra JSON fields for the job's spec.
func (tm *team) submit(name string, count int, fields string) *cache.Entry {
	tm.t.Helper()
	tm.Now = tm.Now.Add(time.Second)
	v := &job.Version{Time: tm.Now}
	text := fmt.Appendf(nil, `{"name": %q, "count": %d, "task": {"command": "x", "cpus": 1}, %s "type": "batch"}`, name, count, fields)
	if err := json.Unmarshal(text, &v.Spec); err != nil {
		tm.t.Fatal(err)
	}
	if err := v.Spec.Normalize(); err != nil {
		tm.t.Fatal(err)
	}
	return tm.cache.Load(&job.Job{Name: name, Versions: []*job.Version{v}, Runs: []job.Run{{Started: tm.Now}}}, nil)
}

// offer runs one step with an offer from each of the given agents, and returns the answers.
// It compares the launches, formatted as JOB@AGENT, with want.
func (tm *team) offer(agents, want string) []placement.Answer {
	tm.t.Helper()
	tm.Budget = step.Limit
	tm.list()
	tm.cache.TouchAll(func(*cache.Entry) bool { return true })
	for tm.cache.Backlog() > 0 {
		e := tm.cache.Next()
		tm.NoteReview(e)
		tm.Request(e, &placement.Demand{Version: e.Current(), Indexes: job.FreeIndexes(e.Instances, 0, *e.Spec().Count-len(e.Instances), nil)})
	}
	for id := range strings.FieldsSeq(agents) {
		tm.Offered(fleet.Offer{ID: tm.NewID(), Agent: *tm.fleet.Agents[id]})
	}
	answers, _ := tm.Schedule()
	var launches []string
	for _, a := range answers {
		for _, l := range a.Launches {
			launches = append(launches, l.Instance.Job+"@"+l.Instance.Agent)
		}
	}
	if got := strings.Join(launches, " "); got != want {
		tm.t.Fatalf("launched %q, want %q", got, want)
	}
	return answers
}

func TestOrderIsByPriorityAndThenByAge(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	tm.submit("old", 1, "")
	tm.submit("new", 1, "")
	tm.submit("urgent", 1, `"priority": 1,`)
	tm.offer("a", "urgent@a old@a")
	tm.offer("b", "new@b")
}

func TestPreemptsOnlyWhatIsNeeded(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	tm.submit("fixed", 1, `"priority": -3,`)
	tm.submit("lowest", 1, `"priority": -2, "preemptible": true,`)
	tm.submit("low", 2, `"priority": -1, "preemptible": true,`)
	tm.offer("a", "low@a low@a")
	tm.offer("b", "lowest@b fixed@b")
	tm.submit("equal", 1, `"priority": -2,`)
	if tm.offer("", ""); len(tm.Out.Kill) > 0 {
		t.Fatalf("a job of the same priority has preempted %v", tm.Out.Kill)
	}
	tm.submit("urgent", 1, `"priority": 1,`)
	tm.offer("", "")
	if len(tm.Out.Kill) != 1 || tm.cache.Instances[tm.Out.Kill[0].ID].Job != "lowest" {
		t.Fatalf("killed %v, want the instance of lowest", tm.Out.Kill)
	}
	tm.cache.End(tm.cache.Instances[tm.Out.Kill[0].ID], job.Failed)
	tm.offer("b", "urgent@b")
}

func TestOnlyShortJobsPassTheHead(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	tm.submit("running", 2, `"restart": {"timeout": "1h"},`)
	tm.offer("a", "running@a running@a")
	tm.submit("gang", 4, `"gang": true,`)
	long := tm.submit("long", 1, `"restart": {"timeout": "2h"},`)
	tm.submit("short", 1, `"restart": {"timeout": "10m"},`)
	tm.offer("b", "short@b")
	if tm.offer("b", ""); !strings.Contains(long.Waiting, "kept for gang") {
		t.Errorf("the long job says %q", long.Waiting)
	}
}

func TestGangHoldsOffersUntilAllFit(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	huge := tm.submit("huge", 5, `"gang": true,`)
	tm.submit("gang", 3, `"gang": true,`)
	if answers := tm.offer("a", ""); len(answers) > 0 {
		t.Fatalf("the offer isn't held: %v", answers)
	}
	tm.offer("b", "gang@a gang@a gang@b")
	if !strings.Contains(huge.Waiting, "can never start") || huge.Queued {
		t.Errorf("a gang that can't fit says %q, and is queued: %t", huge.Waiting, huge.Queued)
	}
}

func TestGangTransitions(t *testing.T) {
	t.Parallel()
	refused := [][2]gangState{{idle, delivering}, {pausing, delivering}, {delivering, holding}, {delivering, pausing}}
	for from := idle; from <= delivering; from++ {
		for to := idle; to <= delivering; to++ {
			func() {
				defer func() {
					if panicked := recover() != nil; panicked != slices.Contains(refused, [2]gangState{from, to}) {
						t.Errorf("from %d to %d: refused: %t", from, to, panicked)
					}
				}()
				(&admission{state: from}).enter(to)
			}()
		}
	}
}

// ask makes the team rebuild its request, and records s as the allocator's answer.
func (tm *team) ask(s RequestStatus) {
	tm.request.noteChange(tm.Now)
	tm.Pieces()
	tm.SetRequestStatus(s)
}

func TestPreemptsBesideAnotherTeamsGuarantee(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	tm.submit("low", 2, `"preemptible": true,`)
	tm.offer("a", "low@a low@a")
	urgent := tm.submit("urgent", 1, `"priority": 10,`)
	tm.offer("", "")
	tm.ask(RequestStatus{HeldBack: fleet.AmountsOf(map[string]float64{"cpus": 2})})
	if tm.offer("", ""); len(tm.Out.Kill) != 1 || urgent.Waiting != guaranteedToOthers {
		t.Errorf("killed %v, want one instance; the job says %q", tm.Out.Kill, urgent.Waiting)
	}
}

func TestPreemptsNothingIfTheRoomWouldGoToAGuarantee(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	tm.submit("low", 2, `"preemptible": true,`)
	tm.offer("a", "low@a low@a")
	tm.submit("urgent", 1, `"priority": 10,`)
	tm.offer("", "")
	tm.ask(RequestStatus{HeldBack: fleet.AmountsOf(map[string]float64{"cpus": 4})})
	if tm.offer("", ""); len(tm.Out.Kill) != 0 {
		t.Errorf("killed %v", tm.Out.Kill)
	}
}

func TestGangWaitsForAgentsThatAreAway(t *testing.T) {
	t.Parallel()
	tm := newTeam(t)
	e := tm.submit("gang", 4, `"gang": true,`)
	tm.fleet.Agents["a"].Closed = true
	if why := tm.NeverFits(&placement.Demand{Version: e.Current(), Indexes: []int{0, 1, 2, 3}}); !strings.Contains(why, "waits for more agents") {
		t.Errorf("the gang says %q", why)
	}
}
