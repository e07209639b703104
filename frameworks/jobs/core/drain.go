package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// drainLinger is how long a drain outlasts its inverse offer. The master rescinds one before it repeats it.
	drainLinger = 5 * time.Second
	// roomPatience is how long an instance on a drained agent waits for room elsewhere. The list of agents may be out of date.
	roomPatience = 3 * time.Second
	// maxDrainNotes limits the notes of all reports together.
	maxDrainNotes = 50

	// These begin the messages of the instances that a drain ends.
	drained    = "its agent is being drained"
	stopsFirst = drained + ", and it stops first: "
	noQuota    = "the team's quota has no room for another instance"
)

// drain is an operator's request to leave an agent before it kills its tasks. Unlike before maintenance, instances that can't move stop,
// so that they leave discovery first. Batch jobs run for as long as they can.
type drain struct {
	// offer belongs to the connection that began at connected.
	offer     string
	connected time.Time
	// start identifies the request, and began is when it came. end is zero while the offer holds.
	start, began, deadline, end time.Time
	// active is set while the agent is deactivated. Other agents of its machine get the same request.
	active bool
	// moving is set while instances that can move are there. The others stay until then, because those may need them.
	moving bool
	// stuck has since when jobs have no room elsewhere, and stopped why they had to stop an instance before it was replaced.
	stuck   map[string]time.Time
	stopped map[string]string
}

// DrainReport says how many instances have yet to leave an agent, and what keeps them or made them stop.
type DrainReport struct {
	Start time.Time
	Left  int
	Notes []string
}

// AnnounceDrain notes an inverse offer that comes before a drain. Instances that haven't moved after the timeout stop.
func (c *Core) AnnounceDrain(offer, agent string, start time.Time, timeout time.Duration) {
	d := c.drains[agent]
	if d == nil || !d.start.Equal(start) {
		d = &drain{start: start, began: c.now, deadline: c.now.Add(timeout), stuck: map[string]time.Time{}, stopped: map[string]string{}}
		c.drains = union(c.drains, map[string]*drain{agent: d})
	}
	d.offer, d.connected, d.end = offer, c.connected, time.Time{}
}

// retractDrain lets a drain end unless the master repeats it.
func (c *Core) retractDrain(offer string) {
	for _, d := range c.drains {
		if d.offer == offer {
			d.end = c.now.Add(drainLinger)
		}
	}
}

// watchDrains begins and ends drains, and has the jobs reviewed that this concerns.
func (c *Core) watchDrains() {
	if len(c.drains) == 0 {
		return
	}
	moving, changed := map[string]bool{}, map[string]bool{}
	for _, i := range c.instances {
		if c.drains[i.Agent] != nil && c.awaited(i) && c.movable(c.jobs[i.Job], i) {
			moving[i.Agent] = true
		}
	}
	for id, d := range c.drains {
		if c.connected.After(d.connected) {
			d.end = earlier(d.end, c.connected.Add(patience)) // unless the master repeats it
		}
		a := cmp.Or(c.agents[id], &Agent{})
		over := !d.end.IsZero() && (a.Draining || !c.now.Before(d.end))
		active := !over && (a.Deactivated || d.active && a.Closed) // a new master doesn't say it until the agent is back
		changed[id] = active != d.active || active && moving[id] != d.moving
		if d.active, d.moving = active, moving[id]; over {
			delete(c.drains, id)
		} else {
			c.out.Wake = earlier(c.out.Wake, d.end)
		}
	}
	c.touchAll(func(e *entry) bool {
		return slices.ContainsFunc(e.instances, func(i *job.Instance) bool { return changed[i.Agent] })
	})
}

// drainOf returns the active drain of an instance's agent, or nil.
func (c *Core) drainOf(i *job.Instance) *drain {
	if d := c.drains[i.Agent]; d != nil && d.active {
		return d
	}
	return nil
}

// awaited reports whether a drain waits for an instance. It doesn't for one that is being killed, so that it can shorten the grace period.
// A system job without ports has no discovery to leave, and other teams' services may still need it.
func (c *Core) awaited(i *job.Instance) bool {
	kind := c.jobs[i.Job].spec().Type
	return (kind == job.Service || kind == job.System && len(i.Ports) > 0) && (live(i) || i.Phase == job.Draining) && !unreachable(i)
}

func (c *Core) movable(e *entry, i *job.Instance) bool {
	return e.spec().Type == job.Service && !c.anchored(e, i)
}

// movesOff reports whether a drain has an instance replaced as in an update.
func (c *Core) movesOff(e *entry, i *job.Instance) bool {
	return c.drainOf(i) != nil && c.movable(e, i)
}

// whyMoved returns the message of an instance that movesOff.
func whyMoved(e *entry, i *job.Instance) string {
	if v := clash(e.VersionOf(i), e.VersionOf(i)); v != nil {
		return fmt.Sprintf("%sonly one instance may write to the volume %.60q", stopsFirst, v.Name)
	} else if *e.spec().Update.MaxSurge == 0 {
		return stopsFirst + "max_surge is 0"
	}
	return drained
}

// maxUnavailable returns how many instances of a job may be missing. In a drain, replacements start first if the job lets them.
func (c *Core) maxUnavailable(e *entry, g goal, old []*job.Instance) int {
	u := e.spec().Update
	if len(c.drains) > 0 && *u.MaxSurge > 0 && !stateful(g.version) && slices.ContainsFunc(old, func(i *job.Instance) bool { return c.movesOff(e, i) }) {
		return 0
	}
	return u.MaxUnavailable
}

// reviewDrained stops the instances on drained agents that can't wait for a replacement. It comes after the job's demands are known.
func (c *Core) reviewDrained(e *entry) {
	if len(c.drains) == 0 {
		return
	}
	var waiting []*job.Instance
	for _, i := range e.instances {
		switch d := c.drainOf(i); {
		case d == nil || !live(i) || !c.awaited(i):
		case c.movable(e, i) && c.due(e, d.deadline):
			c.dismiss(i, shorten(stopsFirst+"no replacement was ready in time; "+cmp.Or(e.Waiting, e.whyUnhealthy())))
		case c.movable(e, i):
			waiting = append(waiting, i)
		case d.moving && !c.due(e, d.deadline):
		case e.spec().Type == job.System:
			c.dismiss(i, drained)
		default:
			c.dismiss(i, stopsFirst+"its volume is on this agent, so it waits for the agent's return")
		}
	}
	if len(waiting) > 0 {
		c.stopIfStuck(e, waiting)
	}
	for _, i := range e.instances {
		if why, found := strings.CutPrefix(i.Message, stopsFirst); found && i.Dismissed && c.drainOf(i) != nil {
			c.drainOf(i).stopped[e.Name] = why
		}
	}
}

// stopIfStuck stops instances whose replacements can't start. If it's enough that they get out of the way, they stop one at a time.
func (c *Core) stopIfStuck(e *entry, waiting []*job.Instance) {
	d := c.drainOf(waiting[0])
	why, stuck := c.stuck(e, func(i *job.Instance) bool { return c.drainOf(i) == nil && !i.Launched.Before(d.began) })
	if !stuck {
		delete(d.stuck, e.Name)
		return
	}
	if d.stuck[e.Name] = earlier(d.stuck[e.Name], c.now); !c.due(e, d.stuck[e.Name].Add(roomPatience)) {
		return
	}
	staying, _ := split(e.instances, func(i *job.Instance) bool { return live(i) && c.drainOf(i) == nil })
	if c.placerWithout(e, e.VersionOf(waiting[0]), staying).bestFor(waiting[0].Index) != nil {
		waiting = waiting[:1]
	}
	for _, i := range waiting {
		c.dismiss(i, shorten(stopsFirst+why))
	}
}

// stuck reports whether a job lacks room or quota, and nothing is under way that could change that, such as a replacement that isn't
// healthy yet.
func (c *Core) stuck(e *entry, replacement func(*job.Instance) bool) (why string, _ bool) {
	if !e.wanting() && !e.stalled || !c.listed || c.connected.IsZero() {
		return "", false
	}
	underWay := func(i *job.Instance) bool {
		healthy := !i.Ready.IsZero() && c.due(e, i.Ready.Add(e.spec().Update.HealthyFor.Value()))
		return i.Phase.Active() && !unreachable(i) && (!live(i) || !healthy && replacement(i))
	}
	if slices.ContainsFunc(e.instances, underWay) {
		return "", false
	}
	why = e.Waiting
	for _, w := range e.demands {
		p := c.placerOf(e, w, c.vacancies())
		if !slices.ContainsFunc(w.indexes, func(index int) bool { return p.bestFor(index) != nil }) {
			continue
		}
		if _, quota := c.present(); len(w.version.Spec.Roles) > 0 || quota.admits("", p.need) || c.surging() {
			return "", false
		}
		why = noQuota
	}
	return why, true
}

// surging reports whether a job has extra instances while it moves. It will give back their part of the quota.
func (c *Core) surging() bool {
	return len(c.find(func(e *entry) bool {
		return slices.ContainsFunc(e.instances, func(i *job.Instance) bool { return c.movesOff(e, i) }) && len(e.occupants()) > e.Wanted
	})) > 0
}

// DrainReports returns a report for each agent that is being drained. Call it after Step.
func (c *Core) DrainReports() map[string]DrainReport {
	if len(c.drains) == 0 {
		return nil
	}
	left, notes := map[string]int{}, map[string]map[string]string{}
	for id, d := range c.drains {
		if d.active {
			notes[id] = map[string]string{}
		}
	}
	for _, i := range c.instances {
		if e := c.jobs[i.Job]; notes[i.Agent] != nil && c.awaited(i) {
			if left[i.Agent]++; live(i) && c.movable(e, i) && e.NotBefore.After(c.now) {
				notes[i.Agent][i.Job] = "waits for a replacement: " + e.Waiting
			}
		}
	}
	reports, room := map[string]DrainReport{}, maxDrainNotes
	for _, id := range slices.Sorted(maps.Keys(notes)) {
		for name, why := range c.drains[id].stopped {
			notes[id][name] = "stops before it's replaced: " + why
		}
		r := DrainReport{Start: c.drains[id].start, Left: left[id]}
		for _, name := range slices.Sorted(maps.Keys(notes[id]))[:min(room, len(notes[id]))] {
			r.Notes = append(r.Notes, name+" "+notes[id][name])
		}
		reports[id], room = r, room-len(r.Notes)
	}
	return reports
}
