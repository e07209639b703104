// Package core decides what runs where, for one team. It is a state machine without clocks, sockets or goroutines: its methods
// note what has happened, and Step returns what to store and what to tell the cluster. It imports only package job and the SDK's
// types.
package core

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// stepBudget is how many instances a step launches or ends.
	stepBudget = 1000
	// looksPerChange is how many agents or instances can be looked at in the time that it takes to change one.
	looksPerChange = 100
	// fullStep is how many bytes of new versions and secrets make a step full; see Full.
	fullStep = 1 << 20
	// patience is how long to wait for the master to repeat something.
	patience = 30 * time.Second
)

// Output is the result of a step. Store Change before acting on the rest.
type Output struct {
	Change job.Change
	// Added is about how many bytes of memory Change takes.
	Added  int
	Events []job.Event
	// Answers has all offers that were received, once they are dealt with.
	Answers []Answer
	Kill    []Task
	// Vacated has inverse offers to accept.
	Vacated []string
	// Wanting is set while offers are needed, and Revive if even declined ones may be useful now.
	Wanting, Revive bool
	// Wake is when to make the next step if nothing happens before. It can be zero, for never.
	Wake time.Time
}

// Task identifies a task.
type Task struct{ ID, Agent string }

// Core is the state machine. It's not safe for concurrent use.
type Core struct {
	// Quota limits the total size of the team's versions, jobs and instances, in bytes. Less than 64 MiB counts as that.
	Quota int64
	// ReserveIn is the role of the reservations of new jobs.
	ReserveIn string

	now       time.Time
	connected time.Time // since when; zero without a master
	seed      string
	serial    int64
	jobs      map[string]*entry
	instances map[string]*job.Instance
	secrets   map[string][]byte
	notes     map[string]string
	// dependents has the jobs that come after a job, by that job's name.
	dependents map[string][]*entry

	// homes has job.State.Homes by volume and job, and homesSize about how many bytes they take.
	homes     map[string]map[string][]job.Home
	homesSize int
	writers   map[volumeID]map[*job.Instance]writer
	// doomed says which released reservations are free to be destroyed, and wantsDoomed whether any is. missing has since when others
	// haven't been listed.
	doomed      map[Pool]bool
	wantsDoomed bool
	missing     map[string]time.Time

	agents map[string]*Agent
	// machines has the listed agents; see indexMachines.
	machines map[machine]*Agent
	twins    map[string]string
	region   string // of the masters
	listed   bool   // whether agents is complete
	// draining is true if any agent may be draining.
	draining bool
	// refusals has the agents that have refused a launch recently.
	refusals map[string]refusal
	// notices has announced maintenance, and drains the announced drains, by agent.
	notices map[string]*notice
	drains  map[string]*drain
	offers  []*site
	// turns has the jobs that have yet to choose from the offers.
	turns []*entry
	// launched is the size of the launches in the current offers. unsent is the size of earlier launches that haven't reached the master.
	launched, unsent int

	queueState

	queue    []*entry // to look at
	budget   int
	patterns patterns
	// changed and edited have what this step has to store.
	changed map[string]*entry
	edited  map[string]job.Event
	// added is the size of the versions, secrets and notes that this step has added.
	added int
	out   Output
}

// entry is a job with its instances.
type entry struct {
	job.Job

	stored    job.Job
	size      int // of the versions, in bytes
	instances []*job.Instance
	queued    bool
	wake      time.Time
	demands   []*demand
	// revived is set if all offers were asked for since the demands last changed.
	revived bool
	move    move
	scaler  scaler
	// stalled is set if the job waits for a change of the agents, even without demands.
	stalled bool
	// blocked is since when the instances with old files can't get replacements; see stopStale.
	blocked time.Time
	// strangers are tasks that may write to the job's volumes, and are being killed.
	strangers []string
}

// New continues from a stored state. The seed makes IDs unique, so it must differ every time.
func New(s *job.State, seed string) *Core {
	c := &Core{
		seed: seed, secrets: s.Secrets, notes: s.Notes, twins: s.Twins, jobs: map[string]*entry{}, instances: map[string]*job.Instance{},
		agents: map[string]*Agent{}, notices: map[string]*notice{}, changed: map[string]*entry{}, edited: map[string]job.Event{},
		dependents: map[string][]*entry{}, homes: map[string]map[string][]job.Home{}, writers: map[volumeID]map[*job.Instance]writer{},
	}
	c.queueState = queueState{
		limit: unlimited(), unused: unlimited(), share: unlimited(),
		others: map[string]amounts{}, freed: map[string]amounts{}, promised: map[string][]Launch{},
	}
	c.loadHomes(s.Homes)
	for _, j := range s.Jobs() {
		e := &entry{Job: clone(*j), stored: *j, size: sizeOf(j.Versions)}
		for _, i := range s.Instances(j.Name) {
			c.instances[i.ID] = new(*i)
			e.instances = append(e.instances, c.instances[i.ID])
			c.addWriter(c.instances[i.ID], j.VersionOf(i))
		}
		c.jobs[j.Name] = e
		c.link(e)
		c.touch(e)
		c.renumberOld(e)
	}
	return c
}

// clone copies the parts of a job that are modified in place.
func clone(j job.Job) job.Job {
	j.Runs, j.Ended = slices.Clone(j.Runs), slices.Clone(j.Ended)
	j.Replaced = maps.Clone(j.Replaced)
	for n := range j.Runs {
		r := &j.Runs[n]
		r.Attempts, r.Array.Again, r.Array.Failed = slices.Clone(r.Attempts), slices.Clone(r.Array.Again), slices.Clone(r.Array.Failed)
	}
	return j
}

// Advance sets the time for the following calls.
func (c *Core) Advance(now time.Time) { c.now = now }

// Full reports whether the next step already has enough to store. If so, call Step before making more changes.
func (c *Core) Full() bool { return c.added >= fullStep }

// Step acts on what has happened.
func (c *Core) Step() Output {
	c.budget, c.presentSites = stepBudget, nil
	c.watchNotices()
	c.watchDrains()
	c.touchAll(func(e *entry) bool { return !e.wake.IsZero() && !e.wake.After(c.now) })
	for n := len(c.queue); n > 0 && c.budget > stepBudget/2 && !c.Full(); n-- {
		e := c.queue[0]
		c.queue, e.queued = withoutFirst(c.queue), false
		c.review(e)
	}
	c.useOffers()
	c.out.Wanting = c.wantsDoomed || len(c.promised) > 0
	for _, e := range c.jobs {
		c.out.Wanting = c.out.Wanting || e.wanting()
		c.out.Wake = earlier(c.out.Wake, e.wake)
	}
	if len(c.queue)+len(c.offers) > 0 {
		c.out.Wake = c.now
	}
	c.collect()
	c.out.Added = c.added + recordSize*(len(c.out.Change.Jobs)+len(c.out.Change.Instances))
	out := c.out
	c.out, c.added = Output{}, 0
	return out
}

// review compares a job with what it should be. It ends instances, and notes which ones to launch.
func (c *Core) review(e *entry) {
	c.changed[e.Name] = e
	e.instances = slices.DeleteFunc(e.instances, func(i *job.Instance) bool { return !i.Phase.Active() })
	e.wake, e.demands, e.Waiting, e.Queued, e.stalled = time.Time{}, nil, "", false, false
	c.replan = c.replan || c.ranked || e.spec().Queues() || c.booking != nil && c.booking.head == e
	c.expireDispatches(e)
	switch {
	case e.Stopped:
		c.reviewStopped(e)
	case e.spec().Type == job.Batch:
		c.reviewBatch(e)
	default:
		c.reviewService(e)
	}
	c.keepCount(e)
	c.reviewTemplates(e)
	c.stopStale(e)
	c.reviewDrained(e)
	c.explainPreemption(e)
	c.watchInstances(e)
	c.chargeMatches()
	c.budget -= 1 + len(e.instances)/looksPerChange
	c.out.Revive = c.out.Revive || e.wanting() && !e.revived
	e.revived = e.wanting()
}

func (c *Core) reviewStopped(e *entry) {
	e.Wanted = 0
	for _, i := range e.instances {
		c.dismiss(i, "the job was stopped")
	}
	if len(e.instances) > 0 {
		return
	}
	c.setPhase(e, job.Succeeded, "stopped")
	if e.Purge {
		c.unlink(e)
		delete(c.jobs, e.Name)
		delete(c.changed, e.Name)
		c.out.Change.Removed = append(c.out.Change.Removed, e.Name)
	}
}

// collect puts copies of what has changed into the output.
func (c *Core) collect() {
	for _, e := range sorted(c.changed) {
		if reflect.DeepEqual(&e.Job, &e.stored) {
			continue
		}
		before := e.stored
		e.stored = clone(e.Job)
		j := e.stored
		j.Versions, j.Renderings = c.unstored(e, before.Versions), unstoredRenderings(e.Renderings, before.Renderings)
		c.dropStoredHistory(&j, &before)
		c.out.Change.Jobs = append(c.out.Change.Jobs, &j)
	}
	var events []job.Event
	for _, ev := range sorted(c.edited) {
		if !reflect.DeepEqual(ev.Instance, ev.Before) {
			ev.Instance = new(*ev.Instance)
			events, c.out.Change.Instances = append(events, ev), append(c.out.Change.Instances, ev.Instance)
		}
	}
	c.out.Events = append(events, c.out.Events...)
	clear(c.changed)
	clear(c.edited)
}

// unstored returns a job's versions that aren't stored yet, and notes which of the others it keeps. An update would otherwise write
// the whole history again, while other teams wait.
func (c *Core) unstored(e *entry, stored []*job.Version) (fresh []*job.Version) {
	var kept []int
	for _, v := range e.Versions {
		if slices.Contains(stored, v) {
			kept = append(kept, v.Number)
		} else {
			fresh = append(fresh, v)
		}
	}
	if len(fresh) > 0 && len(kept) > 0 { // only a new version makes a job drop old ones
		c.out.Change.Kept = union(c.out.Change.Kept, map[string][]int{e.Name: kept})
	}
	return fresh
}

// dropStoredHistory replaces the runs and ended instances that are already stored with a reference to them. They make up most of a
// job, and one small request can change 1,000 jobs.
func (c *Core) dropStoredHistory(j, stored *job.Job) {
	h := job.History{Runs: overlap(stored.Runs, j.Runs), Ended: overlap(stored.Ended, j.Ended)}
	if h != (job.History{}) {
		j.Runs, j.Ended = j.Runs[h.Runs.Keep:], j.Ended[h.Ended.Keep:]
		c.out.Change.History = union(c.out.Change.History, map[string]job.History{j.Name: h})
	}
}

// overlap returns the part of old that a list begins with.
func overlap[T any](old, list []T) (s job.Span) {
	for n := range old {
		if s.Keep < len(list) && reflect.DeepEqual(&old[n], &list[s.Keep]) {
			s.Skip, s.Keep = n-s.Keep, s.Keep+1
		} else if s.Keep > 0 {
			break
		}
	}
	return s
}

// touch makes the next step store a job, and queues it for review.
func (c *Core) touch(e *entry) {
	c.changed[e.Name] = e
	if !e.queued {
		e.queued, c.queue = true, append(c.queue, e)
	}
}

func (c *Core) touchAll(match func(*entry) bool) {
	for _, e := range c.find(match) {
		c.touch(e)
	}
}

// find returns matching jobs, the one with the oldest version first.
func (c *Core) find(match func(*entry) bool) (found []*entry) {
	for _, e := range c.jobs {
		if match(e) {
			found = append(found, e)
		}
	}
	slices.SortFunc(found, byAge)
	return found
}

func byAge(a, b *entry) int {
	return cmp.Or(a.Current().Time.Compare(b.Current().Time), cmp.Compare(a.Name, b.Name))
}

// due reports whether a time has come. If not, the job is reviewed again then.
func (c *Core) due(e *entry, t time.Time) bool {
	if t.After(c.now) {
		e.wake = earlier(e.wake, t)
	}
	return !t.After(c.now)
}

// spend takes one change from the budget. If there is none left, the job continues in the next step.
func (c *Core) spend(e *entry) bool {
	if c.budget--; c.budget < 0 {
		c.touch(e)
	}
	return c.budget >= 0
}

func (c *Core) newID() string {
	c.serial++
	return c.seed + "-" + strconv.FormatInt(c.serial, 10)
}

func (e *entry) spec() *job.Spec { return &e.Current().Spec }

// earlier takes the zero time to mean never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// sorted returns a map's values in the order of their keys.
func sorted[T any](m map[string]T) (values []T) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}

func split(all []*job.Instance, match func(*job.Instance) bool) (yes, no []*job.Instance) {
	room := make([]*job.Instance, 0, len(all)) // usually, one of the two gets nearly all
	if len(all) > 0 && match(all[0]) {
		yes = room
	} else {
		no = room
	}
	for _, i := range all {
		if match(i) {
			yes = append(yes, i)
		} else {
			no = append(no, i)
		}
	}
	return yes, no
}

func count(all []*job.Instance, match func(*job.Instance) bool) (n int) {
	for _, i := range all {
		if match(i) {
			n++
		}
	}
	return n
}

// withoutFirst is like list[1:], but clears the first item. The array would otherwise keep a job in memory even after it's purged.
func withoutFirst(list []*entry) []*entry {
	list[0] = nil
	return list[1:]
}

func last[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }
