package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// drainLinger is how long a drain continues after the master rescinds its inverse offer. The master may be about to repeat the offer.
	drainLinger = 5 * time.Second
	// roomPatience is how long an instance on a drained agent waits for room elsewhere, in case the list of agents is out of date.
	roomPatience  = 3 * time.Second
	maxDrainNotes = 50

	// These are the prefixes of the messages for instances that a drain ends.
	drained    = "its agent is being drained"
	stopsFirst = drained + ", and it stops first: "
	NoQuota    = "the team's quota has no room for another instance"
)

// drain is an operator's request to move instances off an agent before the agent kills them. Unlike maintenance, a drain stops
// the instances that can't move, so that they leave service discovery before the kill. Batch jobs run for as long as they can.
type drain struct {
	// offer is the inverse offer's ID, which is valid only on one connection to the master. connected is when that connection began.
	offer     string
	connected time.Time
	// start is the timestamp that identifies the operator's request. began is the time when the scheduler received the request.
	// end is the time at which the drain will end. It stays zero while the inverse offer is valid.
	start, began, deadline, end time.Time
	// active is set while the agent is deactivated. The machine's other agents get the same inverse offer, but their drains stay inactive.
	active bool
	// moving is set while the agent has movable instances. Immovable instances are stopped last, since movable ones may depend on them.
	moving bool
	// stuck maps each job that has no room on other agents to the time when that began. stopped maps a job to the
	// reason why one of its instances was stopped before it was replaced.
	stuck   map[string]time.Time
	stopped map[string]string
	// held maps a job's name to the reason why one of its instances must stay on the agent until a peer is ready.
	held map[string]string
	// volumes lists the team's local volumes that were on the agent when the drain began.
	volumes string
}

// DrainReport says how many instances have yet to leave an agent, and why instances are staying or were stopped.
type DrainReport struct {
	Start time.Time
	Left  int
	Notes []string
	Held  string
}

// AnnounceDrain records the inverse offer that announces a drain. Instances that haven't moved within the timeout are stopped.
func (ro *Rollouts) AnnounceDrain(offer, agent string, start time.Time, timeout time.Duration) {
	d := ro.drains[agent]
	if d == nil || !d.start.Equal(start) {
		d = &drain{start: start, began: ro.Now, deadline: ro.Now.Add(timeout), stuck: map[string]time.Time{}, stopped: map[string]string{}}
		d.held = map[string]string{}
		ro.drains = step.Union(ro.drains, map[string]*drain{agent: d})
	}
	d.offer, d.connected, d.end = offer, ro.fleet.Connected, time.Time{}
}

// RetractDrain handles a rescinded inverse offer. The drain ends after drainLinger, unless the master sends the offer again.
func (ro *Rollouts) RetractDrain(offer string) {
	for _, d := range ro.drains {
		if d.offer == offer {
			d.end = ro.Now.Add(drainLinger)
		}
	}
}

// WatchDrains begins and ends drains, and queues the affected jobs for review.
func (ro *Rollouts) WatchDrains() {
	if len(ro.drains) == 0 {
		return
	}
	moving, changed := map[string]bool{}, map[string]bool{}
	for _, i := range ro.cache.Instances {
		if ro.drains[i.Agent] != nil && ro.awaited(i) && movable(ro.cache.Jobs[i.Job], i) {
			moving[i.Agent] = true
		}
	}
	for id, d := range ro.drains {
		if ro.fleet.Connected.After(d.connected) {
			d.end = step.Earlier(d.end, ro.fleet.Connected.Add(step.Patience)) // after a reconnect, end the drain unless the master repeats it
		}
		a := cmp.Or(ro.fleet.Agents[id], &fleet.Agent{})
		over := !d.end.IsZero() && (a.Draining || !ro.Now.Before(d.end))
		active := !over && (a.Deactivated || d.active && a.Closed) // a new master reports Deactivated only once the agent reconnects
		if active && !d.active {
			d.volumes = job.Shorten(strings.Join(ro.volumes.NamesOn(a.Machine()), ", "))
		}
		changed[id] = active != d.active || active && moving[id] != d.moving
		if d.active, d.moving = active, moving[id]; over {
			delete(ro.drains, id)
		} else {
			ro.WakeAt(d.end)
		}
	}
	ro.cache.TouchAll(func(e *cache.Entry) bool {
		return slices.ContainsFunc(e.Instances, func(i *job.Instance) bool { return changed[i.Agent] })
	})
}

func (ro *Rollouts) drainOf(i *job.Instance) *drain {
	if d := ro.drains[i.Agent]; d != nil && d.active {
		return d
	}
	return nil
}

// awaited reports whether a drain waits for an instance to leave. Instances that are being killed aren't awaited, so
// that the drain can shorten their grace period. System jobs without ports or routes aren't awaited either, because
// they aren't in service discovery, and other teams' services may need them until the end.
func (ro *Rollouts) awaited(i *job.Instance) bool {
	e := ro.cache.Jobs[i.Job]
	kind, listed := e.Spec().Type, len(i.Ports) > 0 || e.Spec().Task.Routed != nil
	return (kind == job.Service || kind == job.System && listed) && (job.Live(i) || i.Phase == job.Draining) && !job.OutOfTouch(i)
}

func movable(e *cache.Entry, i *job.Instance) bool {
	return e.Spec().Type == job.Service && !e.Anchored(i)
}

// movesOff reports whether an instance is on a drained agent and can move. Such an instance is replaced just as in an update.
func (ro *Rollouts) movesOff(e *cache.Entry, i *job.Instance) bool {
	return ro.drainOf(i) != nil && movable(e, i)
}

func whyMoved(e *cache.Entry, i *job.Instance) string {
	if v := volume.Clash(e.VersionOf(i), e.VersionOf(i)); v != nil {
		return fmt.Sprintf("%sonly one instance may write to the volume %.60q", stopsFirst, v.Name)
	} else if e.Spec().AtMostOne {
		return stopsFirst + "the job has at_most_one"
	} else if e.Spec().NamesMembers() {
		return stopsFirst + "no two members may have the same name"
	} else if *e.Spec().Update.MaxSurge == 0 {
		return stopsFirst + "max_surge is 0"
	}
	return drained
}

// maxUnavailable returns how many of a job's instances may be missing. While instances move, it's 0 if replacements can start first.
func (ro *Rollouts) maxUnavailable(e *cache.Entry, g goal, old []*job.Instance) int {
	u := e.Spec().Update
	if !g.mixed && slices.ContainsFunc(old, func(i *job.Instance) bool { return g.version.CutsOff(e.TaskOf(i)) }) {
		return g.count
	}
	moving := len(g.misfits) > 0 || len(ro.drains) > 0 && slices.ContainsFunc(old, func(i *job.Instance) bool { return ro.movesOff(e, i) })
	if moving && *u.MaxSurge > 0 && !g.byIndex(e) {
		return 0
	}
	return u.MaxUnavailable
}

// reviewDrained stops instances on drained agents if they can't wait for a replacement. Call it after the job's demands are set.
func (ro *Rollouts) reviewDrained(e *cache.Entry) {
	if len(ro.drains) == 0 {
		return
	}
	for _, d := range ro.drains {
		delete(d.held, e.Name)
	}
	var waiting []*job.Instance
	for _, i := range e.Instances {
		switch d := ro.drainOf(i); {
		case d == nil || !job.Live(i) || !ro.awaited(i):
		case movable(e, i) && ro.holdsMember(e, i, d):
		case movable(e, i) && ro.cache.Due(e, d.deadline):
			ro.cache.Dismiss(i, job.Shorten(stopsFirst+"no replacement was ready in time; "+cmp.Or(e.Waiting, whyUnhealthy(e))))
		case movable(e, i):
			waiting = append(waiting, i)
		case d.moving && !ro.cache.Due(e, d.deadline):
		case e.Spec().Type == job.System:
			ro.cache.Dismiss(i, drained)
		case ro.holdsMember(e, i, d):
		default:
			ro.cache.Dismiss(i, job.Shorten(stopsFirst+whyStays(e, i)))
		}
	}
	if len(waiting) > 0 {
		ro.stopIfStuck(e, waiting)
	}
	for _, i := range e.Instances {
		if why, found := strings.CutPrefix(i.Message, stopsFirst); found && i.Dismissed && ro.drainOf(i) != nil {
			ro.drainOf(i).stopped[e.Name] = why
		}
	}
}

func whyStays(e *cache.Entry, i *job.Instance) string {
	const why = "its volume is on this agent, so it waits for the agent's return"
	if i.Reservation != "" {
		return why
	}
	return why + "; " + e.MoveAdvice(i)
}

// stopIfStuck stops the waiting instances if their replacements can't start. If stopping one makes enough room, it stops only that one.
func (ro *Rollouts) stopIfStuck(e *cache.Entry, waiting []*job.Instance) {
	d := ro.drainOf(waiting[0])
	why, stuck := ro.stuck(e, func(i *job.Instance) bool { return ro.drainOf(i) == nil && !i.Launched.Before(d.began) })
	if !stuck {
		delete(d.stuck, e.Name)
		return
	}
	if d.stuck[e.Name] = step.Earlier(d.stuck[e.Name], ro.Now); !ro.cache.Due(e, d.stuck[e.Name].Add(roomPatience)) {
		return
	}
	staying, _ := job.Split(e.Instances, func(i *job.Instance) bool { return job.Live(i) && ro.drainOf(i) == nil })
	if ro.placerWithout(e, e.VersionOf(waiting[0]), staying).BestFor(waiting[0].Index) != nil {
		waiting = waiting[:1]
	}
	for _, i := range waiting {
		if !ro.holdsMember(e, i, ro.drainOf(i)) {
			ro.cache.Dismiss(i, job.Shorten(stopsFirst+why))
		}
	}
}

// stuck reports whether a job lacks room or quota, with no change in sight. For example, a job isn't stuck while one of
// its instances is ending, or while a replacement has yet to become healthy.
func (ro *Rollouts) stuck(e *cache.Entry, replacement func(*job.Instance) bool) (why string, _ bool) {
	if !e.Wanting() && !e.Stalled || !ro.fleet.Listed || ro.fleet.Connected.IsZero() {
		return "", false
	}
	underWay := func(i *job.Instance) bool {
		healthy := !i.Ready.IsZero() && ro.cache.Due(e, i.Ready.Add(e.Spec().Update.HealthyFor.Value()))
		return i.Phase.Active() && !job.OutOfTouch(i) && (!job.Live(i) || !healthy && replacement(i))
	}
	if slices.ContainsFunc(e.Instances, underWay) {
		return "", false
	}
	why = e.Waiting
	for _, w := range e.Demands {
		p := ro.placers.ForDemand(w, ro.placers.Vacancies(), e.Instances)
		if !slices.ContainsFunc(w.Indexes, func(index int) bool { return p.BestFor(index) != nil }) {
			continue
		}
		if _, quota := ro.queue.Present(); len(w.Version.Spec.Roles) > 0 || quota.Admits("", fleet.NeedOf(&w.Version.Spec.Task)) || ro.surging() {
			return "", false
		}
		why = NoQuota
	}
	return why, true
}

// surging reports whether any job is running extra instances because of a drain. If so, some quota will be freed later.
func (ro *Rollouts) surging() bool {
	return len(ro.cache.Find(func(e *cache.Entry) bool {
		return slices.ContainsFunc(e.Instances, func(i *job.Instance) bool { return ro.movesOff(e, i) }) && len(queue.Occupants(e)) > e.Wanted
	})) > 0
}

// DrainReports returns a report for each agent that is being drained. Call it after Step.
func (ro *Rollouts) DrainReports() map[string]DrainReport {
	if len(ro.drains) == 0 {
		return nil
	}
	left, notes, held := map[string]int{}, map[string]map[string]string{}, map[string]string{}
	for id, d := range ro.drains {
		if d.active {
			notes[id] = map[string]string{}
		}
	}
	for _, i := range ro.cache.Instances {
		if e := ro.cache.Jobs[i.Job]; notes[i.Agent] != nil && ro.awaited(i) {
			if left[i.Agent]++; job.Live(i) && movable(e, i) && e.NotBefore.After(ro.Now) {
				notes[i.Agent][i.Job] = "waits for a replacement: " + e.Waiting
			}
			if why := ro.drains[i.Agent].held[i.Job]; why != "" && job.Live(i) {
				notes[i.Agent][i.Job] = why
				held[i.Agent] = max(held[i.Agent], i.Job+" "+why) // if several jobs are held, max makes the choice deterministic
			}
		}
	}
	reports, room := map[string]DrainReport{}, maxDrainNotes
	for _, id := range slices.Sorted(maps.Keys(notes)) {
		for name, why := range ro.drains[id].stopped {
			if ro.drains[id].held[name] == "" {
				notes[id][name] = "stops before it's replaced: " + why
			}
		}
		r := DrainReport{Start: ro.drains[id].start, Left: left[id], Held: held[id]}
		if names := ro.drains[id].volumes; names != "" && room > 0 {
			r.Notes = []string{"these local volumes stay on the machine: " + names + "; if it won't return, first move each with: mezzo job volume move NAME --to MACHINE"}
		}
		for _, name := range slices.Sorted(maps.Keys(notes[id]))[:min(room-len(r.Notes), len(notes[id]))] {
			r.Notes = append(r.Notes, name+" "+notes[id][name])
		}
		reports[id], room = r, room-len(r.Notes)
	}
	return reports
}
