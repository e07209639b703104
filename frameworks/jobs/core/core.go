// Package core decides what runs where, for one team. It is a state machine without clocks, sockets or goroutines: its methods
// note what has happened, and Step returns what to store and what to tell the cluster.
//
// This package takes requests and statuses, and makes the steps. The packages below it decide. Each may import only those before it in this
// list, the packages job, gang and packing, and the SDK's types: step, fleet, volume, placement, cache, pull, queue, and then batch,
// rollout, release, autoscale and transfer.
package core

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/autoscale"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/release"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/rollout"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// fullStep is how many bytes of new versions and secrets make a step full; see Full.
const fullStep = 1 << 20

// Output is the result of a step. Store Change before acting on the rest.
type Output struct {
	step.Effects

	// Answers has all offers that were received, once they are dealt with.
	Answers []placement.Answer
	// Wanting is set while offers are needed.
	Wanting bool
	// Request is what the team waits for, and Borrowing is set while it has a use for borrowed offers.
	Request   []queue.Piece
	Borrowing bool
	// Pulling is set while a pull needs an offer, which may be one of nothing but disk.
	Pulling bool
	// Visits are the agents to ask about their volumes; call Visited for each. Operations are those on volumes that have begun.
	Visits     []volume.Visit
	Operations []transfer.Run
	// Attempts are the handovers to ask agents about; call Attempted for each.
	Attempts []Attempt
}

// Core is the state machine. It's not safe for concurrent use.
type Core struct {
	*step.State

	Fleet     *fleet.Fleet
	Queue     *queue.Queue
	Runs      *batch.Runs
	Rollouts  *rollout.Rollouts
	Scalers   *autoscale.Scalers
	Transfers *transfer.Transfers
	releases  *release.Releases
	volumes   *volume.Volumes
	placers   *placement.Placers
	cache     *cache.Cache
	attempts  attempts
	// failedParts has the statuses that wait for the status of a holder, by holder; see noteHolders.
	failedParts map[string][]*mesos.TaskStatus

	// Quota limits the total size of the team's versions, jobs and instances, in bytes. Less than 64 MiB counts as that.
	Quota int64
	// ReserveIn is the role of the reservations of new jobs.
	ReserveIn string
}

// New continues from a stored state. The seed makes IDs unique, so it must differ every time.
func New(s *job.State, seed string) *Core {
	c := &Core{State: &step.State{Seed: seed}, failedParts: map[string][]*mesos.TaskStatus{}}
	c.attempts = attempts{map[string]bool{}, map[string]time.Time{}}
	c.Fleet = fleet.New(c.State, s.Clones)
	c.volumes = volume.New(c.State, c.Fleet, s.Homes, s.Volumes)
	c.placers = placement.New(c.State, c.Fleet, c.volumes)
	c.cache = cache.New(c.State, c.Fleet, c.volumes)
	c.Queue = queue.New(c.State, c.Fleet, c.volumes, c.placers, c.cache, c.launch)
	c.Runs = batch.New(c.State, c.volumes, c.cache, c.Queue, func(e *cache.Entry) { c.stop(e, false, c.NewID()) })
	c.Rollouts = rollout.New(c.State, c.Fleet, c.volumes, c.placers, c.cache, c.Queue)
	c.releases = release.New(c.State, c.cache)
	c.Scalers = autoscale.New(c.State, c.cache)
	purge := func(e *cache.Entry) { c.stop(e, true, c.NewID()) }
	c.Transfers = transfer.New(c.State, c.Fleet, c.volumes, c.placers, c.cache, transfer.Jobs{Submit: c.Submit, Purge: purge})
	c.cache.Secrets, c.cache.Notes = s.Secrets, s.Notes
	maps.Copy(c.cache.Releases, s.Releases)
	c.cache.OnEnd = func(e *cache.Entry, i *job.Instance) {
		c.Queue.NoteFreed(e, i)
		c.Runs.CountEnd(e, i)
	}
	for _, j := range s.Jobs() {
		c.renumberOld(c.cache.Load(j, s.Instances(j.Name)))
	}
	return c
}

// Advance sets the time for the following calls.
func (c *Core) Advance(now time.Time) { c.Now = now }

// Full reports whether the next step already has enough to store. If so, call Step before making more changes.
func (c *Core) Full() bool { return c.Out.Added >= fullStep }

// Step acts on what has happened.
func (c *Core) Step() Output {
	c.Budget = step.Limit
	if c.Fleet.WatchNotices(c.cache.Instances) {
		c.cache.TouchAll(func(*cache.Entry) bool { return true })
	}
	c.Rollouts.WatchDrains()
	c.Queue.AnswerNotices()
	operations := c.Transfers.Review()
	c.wakeWaiters()
	c.cache.TouchAll(func(e *cache.Entry) bool { return !e.Wake.IsZero() && !e.Wake.After(c.Now) })
	for n := c.cache.Backlog(); n > 0 && c.Budget > step.Limit/2 && !c.Full(); n-- {
		c.review(c.cache.Next())
	}
	c.reviewReleases()
	answers, done := c.Queue.Schedule()
	request, borrowing, pulling := c.Queue.Pieces(), false, len(c.Queue.Pulls.Pending()) > 0
	wanting := c.volumes.WantsOffers() || c.Queue.Delivering() || pulling
	for _, e := range c.cache.Jobs {
		wanting, borrowing = wanting || e.Wanting(), borrowing || mayBorrow(e)
		c.WakeAt(e.Wake)
	}
	attempts := c.reviewHandovers()
	visits := c.volumes.Records.Visits()
	c.wakeWaiters()
	if c.cache.Backlog() > 0 || !done {
		c.Out.Wake = c.Now
	}
	c.cache.Collect()
	c.Out.Added += recordSize * (len(c.Out.Change.Jobs) + len(c.Out.Change.Instances))
	out := Output{c.Out, answers, wanting, request, borrowing, pulling, visits, operations, attempts}
	c.Out = step.Effects{}
	return out
}

// wakeWaiters has the jobs reviewed that may have waited for a volume.
func (c *Core) wakeWaiters() {
	if !c.volumes.Records.Changed() {
		return
	}
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return (e.Wanting() || e.Stalled) && e.Spec().Task.HasVolume(volume.Named) }) {
		e.Revived = false
		c.cache.Touch(e)
	}
}

// Recover ends the operations of an earlier leader, and continues its survey of volumes. prefixes begin the names of the team's volumes.
func (c *Core) Recover(prefixes []string) {
	c.Transfers.Recover()
	c.volumes.Records.Resume(c.cache.Notes[job.RestoredNote], prefixes)
}

// Visited notes the result of a visit.
func (c *Core) Visited(v volume.Visit, f volume.Findings) { c.volumes.Visited(v, f) }

// review compares a job with what it should be. It ends instances, and notes which ones to launch.
func (c *Core) review(e *cache.Entry) {
	c.Queue.NoteReview(e)
	c.Runs.ExpireDispatches(e)
	c.Runs.ExpireOneOff(e)
	c.Runs.ExpireLease(e, c.Fleet.Connected)
	c.giveUpPurged(e)
	switch {
	case e.Stopped:
		c.reviewStopped(e)
	case e.Spec().Type == job.Batch:
		c.Runs.Review(e)
	default:
		c.Rollouts.Review(e)
	}
	c.volumes.ReviewHolds(&e.Job, e.Wanted == 0 && len(e.Instances) == 0)
	c.volumes.RegainHolds(&e.Job, e.Instances)
	c.releaseWorkers(e)
	c.Scalers.KeepCount(e)
	c.Rollouts.ReviewReplacements(e)
	c.Queue.ExplainPreemption(e)
	c.Queue.ExplainRequest(e)
	c.Queue.Pulls.Review(e)
	c.cache.WatchInstances(e)
	c.Fleet.ChargeMatches()
	c.Budget -= 1 + len(e.Instances)/step.LooksPerChange
	c.Out.Revive = c.Out.Revive || e.Wanting() && !e.Revived
	e.Revived = e.Wanting()
	c.Queue.NoteReviewed(e)
}

func (c *Core) reviewStopped(e *cache.Entry) {
	e.Wanted = 0
	if e.Deployment.Phase.Active() {
		if e.Waiting = c.cache.StopBlocker(e); e.Waiting != "" {
			return
		}
	}
	for _, i := range e.Instances {
		c.cache.Dismiss(i, "the job was stopped")
	}
	if len(e.Instances) > 0 {
		return
	}
	c.Rollouts.SetPhase(e, job.Succeeded, "stopped")
	c.cache.NoteStopped(e)
	copying := func(h *job.Handover) bool { return h.Job == e.Name && h.Failure == "" }
	switch r := c.volumes.Records.FindAwaiting(copying); {
	case !e.Purge:
	case r != nil: // the copy must not arrive after its volume was deleted
		e.Waiting = fmt.Sprintf("%s; if that machine is lost, run: mezzo job abandon %s %.200s", r.HandoverStatus(), e.Name, r.At.Host)
	default:
		c.cache.Remove(e)
	}
}

// SetAgents replaces the list of agents.
func (c *Core) SetAgents(agents []*fleet.Agent) {
	first := !c.Fleet.Listed
	changed := c.Fleet.SetList(agents)
	c.Queue.FindOthers()
	c.placers.Workload = queue.Workload(c.cache)
	c.placers.GPUUsers = queue.GPUUsers(c.cache)
	clear(c.placers.Images)
	for _, e := range c.cache.Jobs {
		c.placers.Images.Add(&e.Job, slices.Concat(e.Instances, e.LatestEnded()))
	}
	c.volumes.WatchReleased(c.cache.Instances)
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return first && !e.Settled }) {
		c.settleOld(e)
	}
	if first {
		c.volumes.RecordOld(c.Job, c.cache.Instances)
	}
	c.cache.TouchAll(func(e *cache.Entry) bool {
		return changed || e.Stalled || e.Wanting() || e.Spec().Type == job.System || e.Spec().Rebalance || e.Spec().FitMachines
	})
}

// Retract notes that an inverse offer was rescinded.
func (c *Core) Retract(offer string) {
	c.Rollouts.RetractDrain(offer)
	c.Fleet.Retract(offer)
	c.Queue.RetractNotice(offer)
}

// Subscribed notes a new connection to the master.
func (c *Core) Subscribed(framework, region string) {
	c.Out.Change.Framework, c.Out.Revive = &framework, true
	c.Fleet.Connect(region)
	c.cache.TouchAll(func(*cache.Entry) bool { return true })
}

// Disconnected notes that the master is lost. Deployments don't miss their deadlines because of that.
func (c *Core) Disconnected() {
	c.Fleet.Connected = time.Time{}
	c.Queue.ForgetNotices()
	c.Queue.Pulls.Disconnected()
}

// WantedPools returns the pools that offers must describe, without the zero Pool.
func (c *Core) WantedPools() []fleet.Pool {
	specs := c.Queue.Pulls.Pending()
	for _, e := range c.cache.Jobs {
		if e.InReview || e.Wanting() {
			specs = append(specs, e.Spec())
		}
	}
	return fleet.OtherPools(specs)
}

// TasksOn returns the tasks that have run on some agents, which are given by their IDs.
func (c *Core) TasksOn(agents map[string]bool) (tasks []step.Task) {
	if len(agents) == 0 {
		return nil
	}
	for _, i := range c.cache.Instances {
		if agents[i.Agent] && !i.Started.IsZero() {
			for _, id := range i.TaskIDs() {
				tasks = append(tasks, step.Task{ID: id, Agent: i.Agent})
			}
		}
	}
	return tasks
}

// FollowAddresses gives instances the address that their agent has now. Call it after SetAgents.
func (c *Core) FollowAddresses() {
	for _, i := range c.cache.Instances {
		a := c.Fleet.Agents[i.Agent]
		if a == nil || a.Address == i.Address {
			continue
		}
		if a.Closed && a.Address == a.Host { // a new master knows only the names of the agents that haven't come back yet
			continue
		}
		c.cache.Edit(i)
		if i.IP == i.Address { // it's on the agent's network
			i.IP = a.Address
		}
		i.Address = a.Address
	}
}
