package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// counter is a fake master for one team. It makes only the offers that a test asks for. It has three agents with 8 GPUs each,
// which are fully used by other teams.
type counter struct {
	*Core
	testing.TB

	state  *job.State
	agents []fleet.Agent
	serial int
	last   Output
	// answered lists the IDs of the offers that were answered. killed lists the job name of each task that was killed.
	answered, killed []string
}

func newCounter(t *testing.T) *counter {
	t.Helper()
	t.Parallel()
	c := &counter{TB: t, state: job.NewState()}
	for n := range 3 {
		id := fmt.Sprint("a", n)
		c.agents = append(c.agents, fleet.Agent{
			ID: id, Host: id, Port: 5051, Total: roomOf("cpus:64;mem:100000;gpus:8;ports:[1000-2000]"), Attributes: map[string]string{"hostname": id},
		})
	}
	c.failOver(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	return c
}

func roomOf(text string) fleet.Room {
	r, _ := resource.Parse(text, "*")
	return fleet.NewRoom(r)
}

func (c *counter) failOver(now time.Time) {
	c.serial++
	c.Core = New(c.state, fmt.Sprint("r", c.serial))
	c.Advance(now)
	c.Subscribed("team", "")
	c.pass(1)
}

func (c *counter) step() {
	for again := true; again; again = c.last.Wake.Equal(c.Now) {
		c.last = c.Step()
		c.state = c.state.Apply(c.last.Change)
		for _, a := range c.last.Answers {
			c.answered = append(c.answered, a.Offer+a.LoanOffer)
		}
		for _, task := range c.last.Kill {
			c.killed = append(c.killed, job.NameOfInstance(task.ID))
		}
	}
}

func (c *counter) pass(seconds int) {
	for range seconds {
		c.Advance(c.Now.Add(time.Second))
		var list []*fleet.Agent
		for _, a := range c.agents {
			list = append(list, &a)
		}
		c.SetAgents(list)
		c.step()
	}
}

func (c *counter) submit(s job.Spec) {
	c.Helper()
	if err := s.Normalize(); err != nil {
		c.Fatal(err)
	}
	if _, err := c.Submit(job.Submission{Jobs: []job.Spec{s}}); err != nil {
		c.Fatal(err)
	}
	c.step()
	c.pass(1)
}

// offer sends an ordinary offer and a borrowed offer for an agent. If a resource string is empty, that offer is skipped.
func (c *counter) offer(agent int, ordinary, borrowed string) {
	for id, text := range map[string]string{"ordinary": ordinary, "borrowed": borrowed} {
		a := c.agents[agent]
		if a.Free = roomOf(text); text != "" {
			c.Queue.Offered(fleet.Offer{ID: id, Agent: a, Borrowed: id == "borrowed"})
		}
	}
	c.step()
}

// lend offers an agent's resources. All of the GPUs are borrowed from another role.
func (c *counter) lend(agent int) { c.offer(agent, "cpus:64;mem:100000;ports:[1000-2000]", "gpus:8") }

func (c *counter) takeBack(agent, amounts string, deadline time.Time) {
	c.Queue.GiveBack("notice", agent, roomOf(amounts).Amounts, deadline)
	c.step()
}

// report sends a status for each task of a job.
func (c *counter) report(name string, state mesos.TaskState, reason *mesos.TaskStatus_Reason) {
	for _, i := range c.state.Instances(name) {
		for _, id := range i.TaskIDs() {
			c.Update(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &id}, State: &state, Reason: reason})
		}
	}
	c.step()
}

// borrowing reports, for each instance of a job, whether the instance uses borrowed resources.
func (c *counter) borrowing(name string) (all []bool) {
	for _, i := range c.state.Instances(name) {
		all = append(all, i.Borrowed)
	}
	slices.SortFunc(all, func(a, b bool) int { return step.Rank(a) - step.Rank(b) })
	return all
}

func (c *counter) request() string {
	var all []string
	for _, p := range c.last.Request {
		all = append(all, fmt.Sprintf("%dx%g%s", p.Count, p.Amounts[fleet.GPUs].Float(), p.Agent))
	}
	return strings.Join(all, " ")
}

func (c *counter) expect(got any, want string) {
	if c.Helper(); fmt.Sprint(got) != want {
		c.Fatalf("got %v, want %s", got, want)
	}
}

func TestOnlyPreemptibleJobsBorrow(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("firm", 2, 2, 1))
	c.expect(c.last.Borrowing, "false")
	c.offer(0, "", "cpus:64;mem:100000;gpus:8")
	c.expect([]any{c.borrowing("firm"), c.answered}, "[[] [borrowed]]")

	c.submit(batchJob("loose", 9, 1, 1, preemptible))
	c.submit(batchJob("later", 1, 1, 1))
	c.expect(c.last.Borrowing, "true")
	c.offer(0, "cpus:64;mem:100000;gpus:5", "gpus:3")
	c.expect([]any{c.borrowing("firm"), c.borrowing("loose"), c.borrowing("later")}, "[[false false] [false true true true] []]")
}

func TestGangsBorrow(t *testing.T) {
	c := newCounter(t)
	for n := range c.agents {
		c.agents[n].Free = c.agents[n].Total
	}
	c.submit(batchJob("train", 2, 8, 1, preemptible, ganged))
	c.offer(0, "cpus:64;mem:100000;gpus:4;ports:[1000-2000]", "gpus:4")
	c.expect([]any{c.borrowing("train"), c.answered}, "[[] []]")
	c.offer(1, "cpus:64;mem:100000;gpus:8;ports:[1000-2000]", "")
	c.expect(c.borrowing("train"), "[false true]")

	c.takeBack("a0", "gpus:1", c.Now)
	c.expect(c.killed, "[train train]")
	c.report("train", mesos.TaskState_TASK_KILLED, nil)
	c.expect([]any{c.state.Job("train").LastRun().Failures, c.state.Job("train").Queued}, "[0 true]")
}

func TestInitStepsBorrowOnlyFromTheStart(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("loose", 1, 4, 1, preemptible, func(s *job.Spec) {
		s.Task.Containers = []job.Container{{Name: "fetch", Lifecycle: job.Init, Task: job.Task{Command: "true"}}}
	}))
	c.offer(0, "cpus:2;mem:100000;disk:1000;gpus:8", "cpus:8")
	c.expect(c.borrowing("loose"), "[]")
	c.offer(0, "cpus:8;mem:100000;disk:1000", "gpus:8")
	c.expect(c.borrowing("loose"), "[true]")
	c.report("loose", mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_CONTAINER_PREEMPTED.Enum())
	c.expect([]any{c.borrowing("loose"), c.state.Job("loose").LastRun().Attempts}, "[[] [0]]")
}

func TestRescindedLoanIsNotUsed(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("loose", 1, 1, 1, preemptible))
	a := c.agents[0]
	a.Free = a.Total
	c.Queue.Offered(fleet.Offer{ID: "borrowed", Agent: a, Borrowed: true})
	c.Queue.Rescinded("borrowed")
	c.step()
	c.expect([]any{c.borrowing("loose"), c.answered}, "[[] []]")
}

func TestLowestPriorityAndYoungestGiveBack(t *testing.T) {
	c := newCounter(t)
	for _, name := range []string{"idle", "old", "young"} {
		c.submit(batchJob(name, 1, 2, 1, preemptible))
		c.lend(0)
		c.report(name, mesos.TaskState_TASK_RUNNING, nil)
	}
	c.submit(batchJob("idle", 1, 2, 1, preemptible, priority(-1)))
	c.expect([]any{c.killed, c.state.Job("idle").LastRun().Number}, "[[] 1]")

	deadline := c.Now.Add(time.Minute)
	c.takeBack("a0", "gpus:2", deadline)
	c.expect([]any{c.killed, c.last.Vacated}, "[[idle] [notice]]")
	c.failOver(c.Now)
	c.takeBack("a0", "gpus:2", deadline)
	c.report("idle", mesos.TaskState_TASK_FINISHED, nil) // the task saves a checkpoint and exits with 0
	c.takeBack("a0", "gpus:2", deadline)
	c.expect(c.killed, "[idle]")
	run := c.state.Job("idle").LastRun()
	c.expect([]any{run.Phase, run.Attempts, c.state.Job("idle").Ended[0].Message}, "[running [0] "+queue.TakenBack+"]")

	c.takeBack("a0", "gpus:1", deadline.Add(time.Second))
	c.expect(c.killed, "[idle young]")
}

func TestNoMoreIsGivenBackThanNeeded(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("large", 1, 4, 1, preemptible))
	c.lend(0)
	c.submit(batchJob("small", 1, 1, 1, preemptible))
	c.lend(0)
	c.submit(batchJob("ordinary", 1, 3, 1, preemptible))
	c.offer(0, "cpus:8;mem:1000;gpus:3", "")
	c.takeBack("a0", "gpus:3", c.Now)
	c.expect(c.killed, "[large]")
}

func TestEndByTheMasterUsesNoRetry(t *testing.T) {
	t.Parallel()
	preempted, reconciled := mesos.TaskStatus_REASON_CONTAINER_PREEMPTED.Enum(), mesos.TaskStatus_REASON_RECONCILIATION.Enum()
	for name, s := range map[string]struct {
		state  mesos.TaskState
		reason *mesos.TaskStatus_Reason
		want   string
	}{
		"killed":     {mesos.TaskState_TASK_KILLED, preempted, "[running 0 1]"},
		"exit 0":     {mesos.TaskState_TASK_FINISHED, preempted, "[running 0 1]"},
		"reconciled": {mesos.TaskState_TASK_KILLED, reconciled, "[running 0 1]"},
		"own fault":  {mesos.TaskState_TASK_FAILED, reconciled, "[failed 1 0]"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCounter(t)
			c.submit(batchJob("loose", 1, 1, 1, preemptible))
			c.lend(0)
			c.report("loose", mesos.TaskState_TASK_RUNNING, nil)
			c.failOver(c.Now)
			c.report("loose", s.state, s.reason)
			c.lend(0)
			j := c.state.Job("loose")
			c.expect([]any{j.LastRun().Phase, j.Failures, len(c.borrowing("loose"))}, s.want)
		})
	}
}

func TestRequestHasTheUnmetGuarantee(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("never", 1, 9, 1))
	c.expect(c.request(), "")
	c.submit(batchJob("many", 5, 2, 1))
	c.submit(batchJob("more", 20, 1, 1))
	c.expect(c.request(), "1x2")

	c.Queue.SetGuarantee(map[string]float64{"gpus": 13})
	c.step()
	c.expect(c.request(), "5x2 3x1")
	c.offer(0, "cpus:64;mem:100000;gpus:4", "")
	c.expect(c.request(), "3x2 3x1")

	c.pass(10)
	c.Queue.SetRequestStatus(queue.RequestStatus{TakingBack: true})
	c.step()
	c.expect([]any{c.request(), strings.HasSuffix(c.state.Job("more").Waiting, "is being taken back")}, "[3x2 3x1 true]")
	c.pass(10)
	c.Queue.SetRequestStatus(queue.RequestStatus{}) // nothing is being reclaimed anymore, so the queue shrinks its request
	c.step()
	c.expect(c.request(), "3x2")

	if _, err := c.Submit(job.Submission{Stop: []string{"many", "more"}}); err != nil {
		t.Fatal(err)
	}
	c.step()
	c.expect(c.request(), "")
}

func TestRequestNamesAgentsForConstraints(t *testing.T) {
	c := newCounter(t)
	c.agents[1].Free, c.agents[2].Free = roomOf("cpus:64;mem:100000;gpus:1;ports:[1-9]"), roomOf("cpus:64;mem:100000;gpus:2;ports:[1-9]")
	c.submit(batchJob("train", 2, 4, 1, ganged, onePerAgent))
	c.expect(c.request(), "1x4a1 1x4a2")
}

func TestGangCollectsOffersBeyondTheFairShare(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("train", 2, 8, 1, ganged))
	c.expect(c.request(), "2x8")
	c.offer(0, "cpus:1;mem:100;gpus:1", "")
	c.expect(len(c.answered), "1")

	c.Queue.SetRequestStatus(queue.RequestStatus{Keeping: true, BeyondShare: true})
	c.offer(0, "cpus:1;mem:100;gpus:1", "")
	c.pass(19)
	c.expect(len(c.answered), "1")
	c.pass(2)
	c.expect(len(c.answered), "2")
}

func TestGangThatIsTooLargeLetsTheNextOneAsk(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("large", 2, 8, 1, ganged))
	c.submit(batchJob("small", 2, 2, 1, ganged))
	c.expect(c.request(), "2x8")
	c.Queue.SetRequestStatus(queue.RequestStatus{BeyondShare: true, Refused: true})
	c.step()
	c.expect(c.request(), "2x2")
	const why = "larger than the team's fair share"
	c.expect([]bool{strings.Contains(c.state.Job("large").Waiting, why), strings.Contains(c.state.Job("small").Waiting, why)}, "[true false]")
}

func TestRequestedGangWaitsForItsOtherOffers(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("train", 2, 8, 1, ganged))
	c.expect(c.request(), "2x8")
	c.offer(0, "cpus:64;mem:100000;gpus:8", "")
	c.expect(len(c.answered), "0")
	c.pass(2)
	c.expect(len(c.answered), "1")
}

func TestLeftoversDoNotMakeAGangGiveBackItsRoom(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("train", 2, 8, 1, ganged))
	c.Queue.SetRequestStatus(queue.RequestStatus{Keeping: true, BeyondShare: true})
	c.offer(0, "cpus:8;mem:1000;gpus:8;ports:[1000-1100]", "")
	c.offer(0, "cpus:1;mem:1000", "")
	c.expect(len(c.answered), "0")
	c.offer(1, "cpus:4;mem:1000;gpus:4;ports:[1000-1100]", "")
	c.offer(1, "cpus:4;mem:1000;gpus:4", "")
	c.expect(len(c.answered), "2") // agent 1's two offers are declined, so that they come back as one offer
}

// offerAll offers GPUs of several agents at once, with all of their CPUs and memory.
func (c *counter) offerAll(borrowed bool, gpus ...int) {
	for n, free := range gpus {
		a := c.agents[n]
		a.Free = roomOf(fmt.Sprint("cpus:64;mem:100000;gpus:", free))
		c.Queue.Offered(fleet.Offer{ID: a.ID, Agent: a, Borrowed: borrowed})
	}
	c.step()
}

func TestBorrowersAndOtherInstancesKeepApart(t *testing.T) {
	c := newCounter(t)
	start := func(name string, borrowed bool, gpus []int, want string) {
		t.Helper()
		c.submit(batchJob(name, 1, 1, 1, preemptible))
		c.offerAll(borrowed, gpus...)
		if i := c.state.Instances(name); len(i) != 1 || i[0].Agent != want || i[0].Borrowed != borrowed {
			t.Fatalf("job %s has the instances %+v, want one on %s with Borrowed = %t", name, i, want, borrowed)
		}
	}
	start("own1", false, []int{8}, "a0")
	start("lent1", true, []int{7, 8}, "a1")
	start("lent2", true, []int{7, 7, 8}, "a1")
	c.failOver(c.Now)
	start("own2", false, []int{7, 6, 8}, "a0")
	start("own3", false, []int{0, 6, 8}, "a2")
	start("own4", false, []int{0, 6, 0}, "a1") // mixing borrowed and non-borrowed GPUs on a machine is better than waiting
}

func TestBorrowedAndOtherSharedGPUsKeepApart(t *testing.T) {
	c := newSharingCounter(t)
	start := func(name string, borrowed bool, gpus []int, want string) {
		t.Helper()
		c.submit(batchJob(name, 1, 0, 1, part(0.75), preemptible))
		for n, free := range gpus { // only GPUs are lent, so the holder task borrows, but the instance that shares its GPU doesn't
			a := c.agents[n]
			a.Free = roomOf(fmt.Sprint("cpus:64;mem:100000;gpus:", free*step.Rank(!borrowed)))
			c.Queue.Offered(fleet.Offer{ID: a.ID, Agent: a})
			if borrowed {
				a.Free = roomOf(fmt.Sprint("gpus:", free))
				c.Queue.Offered(fleet.Offer{ID: a.ID + " loan", Agent: a, Borrowed: true})
			}
		}
		c.step()
		if i := c.state.Instances(name); len(i) != 1 || i[0].Agent != want || i[0].GPU.Borrowed != borrowed {
			t.Fatalf("job %s has the instances %+v, want one on %s with GPU.Borrowed = %t", name, i, want, borrowed)
		}
	}
	start("own1", false, []int{8}, "a0")
	start("lent1", true, []int{7, 8}, "a1")
	start("own2", false, []int{7, 6}, "a0")
}

func TestInstancesOfOneRoundKeepApart(t *testing.T) {
	c := newCounter(t)
	c.submit(batchJob("loose", 3, 1, 1, preemptible))
	for n, offered := range []string{"gpus:1", "gpus:0"} {
		a := c.agents[n]
		a.Free = roomOf("cpus:64;mem:100000;" + offered)
		c.Queue.Offered(fleet.Offer{ID: a.ID, Agent: a})
		a.Free = roomOf(fmt.Sprint("gpus:", 7+n))
		c.Queue.Offered(fleet.Offer{ID: a.ID + " loan", Agent: a, Borrowed: true})
	}
	c.step()
	borrowers := map[string]int{}
	for _, i := range c.state.Instances("loose") {
		borrowers[i.Agent] += step.Rank(i.Borrowed)
	}
	c.expect(borrowers, "map[a0:0 a1:2]")
}
