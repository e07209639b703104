package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// homeSize is about how many bytes a job.Home takes.
const homeSize = 128

// machine identifies an agent across its IDs. Agents can share a host name, but each has its own local volumes.
type machine struct {
	host string
	port int
	// twin is the agent's ID if nothing else tells it from another; see job.State.Twins.
	twin string
}

func (a *Agent) machine() machine { return machine{a.Host, a.Port, a.twin} }

// address returns the machine of a home, whether or not an agent has it.
func (c *Core) address(h job.Home) machine {
	if c.twins[h.Agent] != "" {
		return machine{h.Host, h.Port, h.Agent}
	}
	return machine{host: h.Host, port: h.Port}
}

// noteTwins stores which of the listed agents have the same host name and port, and marks all that ever had.
func (c *Core) noteTwins(agents []*Agent) {
	listed, found := make(map[machine]int, len(agents)), map[string]string{}
	for _, a := range agents {
		listed[machine{host: a.Host, port: a.Port}]++
	}
	for _, a := range agents {
		if c.twins[a.ID] != "" {
			a.twin = a.ID
		} else if listed[machine{host: a.Host, port: a.Port}] > 1 {
			a.twin, found[a.ID] = a.ID, a.Host
		}
	}
	c.twins, c.out.Change.Twins = job.Merge(c.twins, found), job.Merge(c.out.Change.Twins, found)
}

// locate returns where a home is now.
func (c *Core) locate(h job.Home) machine {
	if a := c.agents[h.Agent]; a != nil && a.Port != 0 {
		return a.machine()
	}
	if a := c.machines[c.address(h)]; a != nil {
		return a.machine()
	}
	return c.address(h)
}

// indexMachines notes the agent of each machine. The port 0 stands for any.
func (c *Core) indexMachines(agents []*Agent) {
	c.machines = make(map[machine]*Agent, 2*len(agents))
	for _, a := range agents {
		for _, m := range []machine{a.machine(), {host: a.Host, twin: a.twin}} {
			if known := c.machines[m]; known == nil || known.Closed {
				c.machines[m] = a
			}
		}
	}
}

// homeKey is the key of job.State.Homes. The name of a job has no spaces.
func homeKey(name, volume string) string { return name + " " + volume }

func (c *Core) loadHomes(stored map[string][]job.Home) {
	for key, homes := range stored {
		name, volume, _ := strings.Cut(key, " ")
		c.putHomes(name, volume, homes)
	}
}

func (c *Core) putHomes(name, volume string, homes []job.Home) {
	size := func(list []job.Home) int {
		return min(len(list), 1)*(mapSize+len(name)+len(volume)) + len(list)*homeSize
	}
	c.homesSize += size(homes) - size(c.homes[volume][name])
	c.homes[volume] = union(c.homes[volume], map[string][]job.Home{name: homes})
	if len(homes) == 0 {
		if delete(c.homes[volume], name); len(c.homes[volume]) == 0 {
			delete(c.homes, volume)
		}
	}
}

// setHome changes and stores the home of one index. The zero Home removes it.
func (c *Core) setHome(name, volume string, index int, h job.Home) {
	key, homes := homeKey(name, volume), c.homes[volume][name]
	if index < len(homes) && homes[index] == h {
		return
	}
	if _, copied := c.out.Change.Homes[key]; !copied {
		homes = slices.Clone(homes) // the store shares the list
		c.added += len(homes) * homeSize
	}
	homes = append(homes, make([]job.Home, max(0, index+1-len(homes)))...)
	for homes[index] = h; len(homes) > 0 && homes[len(homes)-1] == (job.Home{}); {
		homes = homes[:len(homes)-1]
	}
	c.putHomes(name, volume, homes)
	c.out.Change.Homes = union(c.out.Change.Homes, map[string][]job.Home{key: homes})
}

// settle makes an instance's agent the home of its index. System jobs need none, because they never move.
func (c *Core) settle(e *entry, i *job.Instance, v *job.Version, launching bool) {
	for _, volume := range v.Spec.Task.Volumes {
		if volume.Local() && v.Spec.Type != job.System {
			h := i.Home()
			if launching && c.homeOf(i, volume) == (job.Home{}) {
				h.First = serialOf(i)
			}
			e.Settled = true
			c.setHome(e.Name, volume.Name, i.Index, h)
		}
	}
}

// unsettle removes the homes that no other instance has had, because this one has never run. There is no data to return to.
func (c *Core) unsettle(i *job.Instance) {
	for _, volume := range c.jobs[i.Job].TaskOf(i).Volumes {
		if volume.Local() && c.homeOf(i, volume).First == serialOf(i) {
			c.setHome(i.Job, volume.Name, i.Index, job.Home{})
		}
	}
}

func (c *Core) homeOf(i *job.Instance, v job.Volume) job.Home {
	if homes := c.homes[v.Name][i.Job]; i.Index < len(homes) {
		return homes[i.Index]
	}
	return job.Home{}
}

// serialOf returns an instance's ID without the name of its job.
func serialOf(i *job.Instance) string { return i.ID[strings.LastIndex(i.ID, ".")+1:] }

// oldUsers returns the instances that may have used the local volumes of a job without homes, the latest last.
func (c *Core) oldUsers(e *entry) []*job.Instance {
	ran, _ := split(e.Ended, func(i *job.Instance) bool { return !i.Started.IsZero() && e.VersionOf(i) != nil && c.anchored(e, i) })
	active, _ := split(e.instances, func(i *job.Instance) bool { return i.Phase.Active() && c.anchored(e, i) })
	slices.SortStableFunc(active, func(a, b *job.Instance) int { return a.Launched.Compare(b.Launched) })
	alive, ending := split(active, live)
	return slices.Concat(ran, ending, alive)
}

// renumberOld gives the latest instances of a service without homes the indexes below its count. Scaling down can have left higher ones,
// whose data no replacement would get. It must come before the job's first review, which would end them.
func (c *Core) renumberOld(e *entry) {
	if e.Settled || e.spec().Type != job.Service {
		return
	}
	var latest []*job.Instance
	n, seen := *e.spec().Count, map[int]bool{}
	for _, i := range slices.Backward(c.oldUsers(e)) {
		if !seen[i.Index] && (len(latest) < n || live(i)) {
			latest, seen[i.Index] = append(latest, i), true
		}
	}
	free := freeIndexes(latest, 0, n, nil)
	for _, i := range latest {
		if i.Index < n || len(free) == 0 || free[0] >= n {
			continue
		}
		if at := slices.Index(e.Ended, i); at >= 0 {
			i = new(*i) // the store shares it
			e.Ended[at] = i
		} else {
			c.edit(i)
		}
		i.Index, free = free[0], free[1:]
	}
}

// settleOld finds the homes of a job that was stored without any: the agents where its instances run, or have run last.
func (c *Core) settleOld(e *entry) {
	for _, i := range e.instances {
		if i.Phase.Active() && e.TaskOf(i).HasVolume(named) {
			c.edit(i)
			i.AgentPort = c.locate(i.Home()).port
		}
	}
	for _, i := range c.oldUsers(e) {
		if n := *e.spec().Count; i.Phase.Active() || i.Index < n || n == 0 {
			at := *i
			at.AgentPort = c.locate(i.Home()).port
			c.settle(e, &at, e.VersionOf(i), false)
			c.touch(e)
		}
	}
}

func named(v job.Volume) bool { return v.Name != "" }

// Abandon gives up what a job has on the agents with a host name: the data of its local volumes, and instances that are unreachable.
// The job can have been purged.
func (c *Core) Abandon(name, host string) (job.Receipt, error) {
	r, found := job.Receipt{Deployment: c.newID(), Time: c.now, Versions: map[string]int{}}, false
	if !c.listed {
		return r, fmt.Errorf("%w: %s; try again", job.ErrUnavailable, unlisted)
	}
	for volume, byJob := range c.homes {
		if volume != residence && c.forgetHomes(name, volume, host) {
			found = true
			for other := range byJob {
				if c.jobs[other] == nil { // the job would go back for the data that a purged one has left
					c.forgetHomes(other, volume, host)
				}
			}
		}
	}
	if e := c.jobs[name]; e != nil {
		found = c.abandonInstances(e, host) || found
		r.Versions[name] = e.Current().Number
	}
	if !found {
		return job.Receipt{}, fmt.Errorf("local volume or unreachable instance of job %.130q on %.130q: %w", name, host, job.ErrNotFound)
	}
	for _, e := range c.find(func(e *entry) bool { return e.Name == name || e.spec().Task.HasVolume(named) }) {
		e.revived = false
		c.touch(e)
	}
	return r, nil
}

func (c *Core) forgetHomes(name, volume, host string) (found bool) {
	for index, h := range slices.Clone(c.homes[volume][name]) {
		if h != (job.Home{}) && (h.Host == host || c.locate(h).host == host) {
			c.setHome(name, volume, index, job.Home{})
			found = true
		}
	}
	return found
}

func (c *Core) abandonInstances(e *entry, host string) (found bool) {
	for _, i := range e.instances {
		switch {
		case !i.Phase.Active() || i.Host != host && c.locate(i.Home()).host != host:
		case unreachable(i):
			c.edit(i)
			i.Dismissed, i.Message, found = true, "abandoned", true
			c.end(i, job.Lost)
		case live(i) && e.spec().Type != job.System && e.TaskOf(i).HasVolume(job.Volume.Local):
			c.dismissNow(i, "its local volumes were abandoned")
		}
	}
	return found
}

// checkHomes refuses more local volumes if too many are remembered. Forgetting one would lose its data.
func (c *Core) checkHomes(versions []*job.Version) error {
	for _, v := range versions {
		unknown := func(o job.Volume) bool {
			return o.Local() && v.Spec.Type != job.System && c.homes[o.Name][v.Spec.Name] == nil
		}
		if c.homesSize > maxHomes && v.Spec.Task.HasVolume(unknown) {
			return fmt.Errorf("%w: the list of the team's local volumes has more than %d MiB; remove those of purged jobs with `mezzo job abandon`",
				job.ErrConflict, maxHomes>>20)
		}
	}
	return nil
}
