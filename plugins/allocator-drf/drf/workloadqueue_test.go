package drf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/packing"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/preemption"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// trainingQueue is a team's framework in the workload. It requests, borrows and declines like the job scheduler.
type trainingQueue struct {
	w         *workload
	team      *lendTeam
	guarantee int
	sizes     map[int]resource.Resources // a task's resources, by its number of GPUs
	submitted map[packing.Size]int       // the number of tasks submitted so far, by size

	future, jobs []*trainingJob // in the order of submission
	requested    []*trainingJob
	since        time.Time // when the request last changed, or when the allocator was last preempting tasks for it
	most         int       // the maximum number of jobs per request, set when a larger request stalls; 0 means no limit
}

func (w *workload) newQueue(role string, guarantee int, lend bool) *trainingQueue {
	q := &trainingQueue{w: w, team: w.team(role, allocator.BorrowingWanted), guarantee: guarantee}
	q.sizes, q.submitted = map[int]resource.Resources{}, map[packing.Size]int{}
	for gpus := 1; gpus <= gpusPerAgent; gpus *= 2 {
		q.sizes[gpus] = parse(w, fmt.Sprintf("gpus:%d;cpus:%d;mem:%d", gpus, 4*gpus, 32768*gpus))
	}
	w.guarantee(role, fmt.Sprint("gpus:", guarantee), "", "")
	if lend {
		w.setTerms(role, lending.RoleTerms{Lend: map[string]float64{"gpus": float64(guarantee)}})
	}
	w.update(q.team.waiting())
	return q
}

// refresh adds the jobs that have been submitted, and removes those that have finished.
func (q *trainingQueue) refresh() {
	q.jobs = slices.DeleteFunc(q.jobs, func(j *trainingJob) bool { return j.state == jobFinished })
	for len(q.future) > 0 && !q.w.now.Before(q.future[0].submitted) {
		q.submitted[sizeOf(q.sizes[q.future[0].gpus])] += q.future[0].count
		q.jobs, q.future = append(q.jobs, q.future[0]), q.future[1:]
		q.revive()
	}
	q.startPatience()
}

// startPatience starts a timer for each queued single-task job, as soon as some agent has room for the job. Until the
// timer expires, the job may skip offers to wait for a better agent. Offers are revived when a timer starts or expires.
func (q *trainingQueue) startPatience() {
	used := map[string]int{}
	for _, t := range q.w.tasks {
		used[t.agent] += int(t.resources.Amount("gpus").Float())
	}
	mostFree := 0
	for _, m := range q.w.machines {
		mostFree = max(mostFree, gpusPerAgent-used[m.ID])
	}
	for _, j := range q.jobs {
		switch {
		case j.state != jobQueued || j.count > 1:
		case j.skipsUntil.IsZero() && j.gpus <= mostFree:
			j.skipsUntil = q.w.now.Add(packPatience)
			q.revive()
		case j.skipsUntil.Equal(q.w.now):
			q.revive()
		}
	}
}

func (q *trainingQueue) revive() {
	q.team.Suppressed = nil
	q.w.update(allocator.Revived{Framework: q.team.ID})
}

func (q *trainingQueue) stop(j *trainingJob, next trainingState) {
	for _, t := range j.tasks {
		q.w.end(t)
	}
	if j.state, j.tasks = next, nil; next == jobQueued {
		q.revive()
	}
}

// answer starts the jobs that fit into the offers, the oldest first, and declines the rest.
func (q *trainingQueue) answer() {
	var agents []string
	rooms := map[string]offeredRoom{}
	for _, p := range q.w.offers {
		if p.Framework == q.team.ID && !slices.Contains(agents, p.Agent) {
			all, borrowed := q.w.offersOf(q.team.ID, p.Agent)
			agents, rooms[p.Agent] = append(agents, p.Agent), offeredRoom{all: all, ordinary: all.Minus(borrowed)}
		}
	}
	useful := slices.DeleteFunc(slices.Clone(agents), func(id string) bool {
		return !rooms[id].all.Contains(q.sizes[1])
	})
	for _, j := range q.jobs {
		if j.state == jobQueued && len(useful) > 0 {
			q.start(j, useful, rooms)
		}
	}
	for _, id := range agents {
		filter := &allocator.Filter{Refuse: 5 * time.Second}
		if !rooms[id].used.IsEmpty() {
			filter = nil
		}
		q.w.settle(q.team.ID, id, rooms[id].used, filter)
	}
}

// offeredRoom is what is left of a framework's offers on an agent, and what its new tasks use.
type offeredRoom struct{ all, ordinary, used resource.Resources }

// start launches a job if all of its tasks fit. They borrow only if they have to.
func (q *trainingQueue) start(j *trainingJob, agents []string, rooms map[string]offeredRoom) {
	size := q.sizes[j.gpus]
	var ordinary, borrowed []string
	for _, id := range agents {
		if rooms[id].ordinary.Contains(size) {
			ordinary = append(ordinary, id)
		} else if j.preemptible && rooms[id].all.Contains(size) {
			borrowed = append(borrowed, id)
		}
	}
	if len(ordinary)+len(borrowed) < j.count {
		return
	}
	forOrdinary := q.rank(size, false)
	slices.SortStableFunc(ordinary, forOrdinary.compare)
	slices.SortStableFunc(borrowed, q.rank(size, true).compare)
	if len(ordinary) > 0 && q.awaitsBetter(j, forOrdinary, ordinary[0], rooms) {
		return
	}
	j.skipsUntil = time.Time{}
	for i, id := range append(ordinary, borrowed...)[:j.count] {
		q.w.launched++
		t := &lendTask{
			id: fmt.Sprint("t", q.w.launched), agent: id, team: q.team, resources: size.Allocate(q.team.ID),
			borrowed: i >= len(ordinary), since: q.w.now,
		}
		j.tasks, q.w.tasks = append(j.tasks, t), append(q.w.tasks, t)
		q.w.update(append(t.borrowing(), q.w.inUse(q.team, id))...)
		r := rooms[id]
		rooms[id] = offeredRoom{r.all.Minus(size), r.ordinary.Minus(size), sum(q.w, r.used, size)}
	}
	if j.state = jobRestoring; j.until.IsZero() {
		j.state = jobTraining
	} else {
		j.until = q.w.now.Add(restoreTime)
	}
	if q.w.endWait(j); slices.Contains(q.requested, j) {
		q.most = 0
	}
}

// ranking orders the agents for a task by the job scheduler's rules. First, it keeps a team's borrowing and ordinary tasks on separate
// agents. Next, it prefers the agent where fragmentation grows least, and then the agent with the fewest free GPUs.
type ranking struct {
	free   map[string]resource.Resources
	mixes  map[string]int
	growth map[string]float64
}

func (q *trainingQueue) rank(task resource.Resources, borrows bool) ranking {
	r := ranking{free: maps.Clone(q.w.total), mixes: map[string]int{}, growth: map[string]float64{}}
	for _, t := range q.w.tasks {
		r.free[t.agent] = r.free[t.agent].Minus(t.resources.Unallocate())
		if t.team == q.team && t.borrowed != borrows {
			r.mixes[t.agent] = 1
		}
	}
	seen := packing.NewWorkload(q.submitted)
	for id, free := range r.free {
		if free.Contains(task) {
			r.growth[id] = seen.Growth(packing.Machine{Total: sizeOf(q.w.total[id]), Free: sizeOf(free)}, sizeOf(task))
		}
	}
	return r
}

func (r ranking) compare(x, y string) int {
	freeX, freeY := r.free[x].Amount("gpus"), r.free[y].Amount("gpus")
	return cmp.Or(r.mixes[x]-r.mixes[y], cmp.Compare(r.growth[x], r.growth[y]), cmp.Compare(freeX, freeY))
}

// awaitsBetter reports whether a job skips its best offer, because a better agent has room and hasn't been offered.
func (q *trainingQueue) awaitsBetter(j *trainingJob, r ranking, best string, rooms map[string]offeredRoom) bool {
	if !q.w.now.Before(j.skipsUntil) {
		return false
	}
	for id := range r.growth {
		if _, offered := rooms[id]; !offered && r.compare(id, best) < 0 {
			return true
		}
	}
	return false
}

func sizeOf(r resource.Resources) packing.Size {
	return packing.Size{CPUs: int64(r.Amount("cpus")), Mem: int64(r.Amount("mem")), GPUs: int64(r.Amount("gpus"))}
}

// wanted returns the waiting jobs that fit into the unmet guarantee. If none fits, it returns the first waiting job.
func (q *trainingQueue) wanted() (jobs []*trainingJob) {
	unmet := q.guarantee
	for _, j := range q.jobs {
		unmet -= len(j.tasks) * j.gpus
	}
	var first []*trainingJob
	for _, j := range q.jobs {
		switch {
		case j.state != jobQueued:
		case j.count*j.gpus <= unmet:
			if jobs, unmet = append(jobs, j), unmet-j.count*j.gpus; j.entitled.IsZero() {
				j.entitled = q.w.now
			}
		default:
			if q.w.endWait(j); first == nil {
				first = append(first, j)
			}
		}
	}
	if len(jobs) == 0 {
		return first
	}
	return jobs
}

// request tells the allocator what the team is waiting for. If the allocator goes 4 seconds without preempting tasks
// for the request, the team asks for half as many jobs.
func (q *trainingQueue) request() {
	takingBack := func(o *preemption.Owner) bool { return o.Client.Role == q.team.ID && !o.Until.IsZero() }
	if slices.ContainsFunc(q.w.a.preemptor.Owners, takingBack) {
		q.since = q.w.now
	} else if len(q.requested) > 1 && q.w.now.Sub(q.since) >= 4*time.Second {
		q.most = len(q.requested) / 2
	}
	jobs := q.wanted()
	if q.most > 0 {
		jobs = jobs[:min(len(jobs), q.most)]
	}
	if len(jobs) == 0 && q.team.Suppressed == nil {
		q.team.Suppressed, q.most = q.team.Roles, 0
		q.w.update(allocator.FrameworkChanged{Framework: q.team.Framework})
	}
	if slices.Equal(jobs, q.requested) {
		return
	}
	q.requested, q.since = jobs, q.w.now
	request := allocator.Request{Role: q.team.ID, Since: q.w.now}
	for _, j := range jobs {
		amounts := q.sizes[j.gpus].Scalars()
		i := slices.IndexFunc(request.Pieces, func(p allocator.Piece) bool { return p.Amounts.Equal(amounts) })
		if i >= 0 {
			request.Pieces[i].Count += j.count
		} else {
			request.Pieces = append(request.Pieces, allocator.Piece{Amounts: amounts, Count: j.count})
		}
	}
	q.w.update(allocator.Waiting{Framework: q.team.ID, Requests: []allocator.Request{request}})
}
