package discovery

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// peerWait is how long a query waits for the address of a peer that is starting. A task's resolver gives up on a short name after 1 s.
const peerWait = 800 * time.Millisecond

// peers returns the endpoints for a name in the asker's own group. The jobs of a group are parts of one application, which often need
// each other's addresses to become ready. So if a job has no ready instance, its unready instances are returned, as under Docker.
func (d *Directory) peers(dnsName string, from asker) (endpoints []Endpoint) {
	d.await(peerWait, func(state *job.State) bool {
		var early bool
		endpoints, early = from.peersIn(state, dnsName)
		return !early
	})
	return endpoints
}

// await calls look with each new state, until look returns true or the time is up. It doesn't wait if too many queries are waiting.
func (d *Directory) await(wait time.Duration, look func(*job.State) bool) {
	if d.waiting.Add(1) > maxWaiting {
		wait = 0
	}
	defer d.waiting.Add(-1)
	for timeout := time.After(wait); ; {
		state, changed := d.Store.State(d.Team)
		if look(state) {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			return
		}
	}
}

// peersIn does the lookup for Directory.peers in one state, without waiting. early is true if a needed address isn't known yet.
func (a asker) peersIn(state *job.State, dnsName string) (endpoints []Endpoint, early bool) {
	var own []Endpoint
	for _, j := range a.findInGroup(state, dnsName) {
		instances := a.instancesOf(state, j)
		chosen := listed(instances, maxRecords-len(endpoints))
		if len(chosen) == 0 {
			for i := range instances {
				if len(endpoints)+len(chosen) < maxRecords && job.Live(i) && i.Phase != job.Unreachable && !i.Standby {
					chosen = append(chosen, i)
				}
			}
		}
		known, unknown := job.Split(chosen, func(i *job.Instance) bool { return hasAddress(j, i) })
		endpoints, early = append(endpoints, endpointsOf(j, known, a.view)...), early || len(unknown) > 0
		if self := state.InstanceOfTask(a.task); self != nil && self.Job == j.Name {
			if !hasAddress(j, self) {
				return endpoints, true
			}
			own = endpointsOf(j, []*job.Instance{self}, a.view)
		}
	}
	endpoints = shuffled(endpoints)
	if len(own) > 0 {
		// List the asker's own address first, because a server that listens on its own name binds to the first address.
		endpoints = append(own, slices.DeleteFunc(endpoints, func(e Endpoint) bool { return e.Instance == own[0].Instance })...)
	}
	return endpoints, early && len(endpoints) == 0
}

func hasAddress(j *job.Job, i *job.Instance) bool {
	return isAddress(i.IP) || i.Phase == job.Running && len(j.TaskOf(i).Networks) == 0
}
