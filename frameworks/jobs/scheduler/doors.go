package scheduler

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/frontdoor"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// tableLifetime is how long the routing table is cached if the store doesn't change. It's limited because certificates can expire.
const tableLifetime = time.Minute

// Doors holds the route and port state that all teams share. Set its fields before first use. It's then safe for concurrent use.
type Doors struct {
	Store *store.Store
	// Certificates can be nil.
	Certificates frontdoor.Certificates

	tableMu  sync.Mutex
	table    *frontdoor.Table
	built    time.Time
	outdated <-chan struct{}

	claimsMu sync.Mutex
	// claims holds the routes of requests that aren't stored yet. They're kept here because a team's core can't see other teams' routes.
	claims map[*claim][]frontdoor.Route

	holds holdCache
}

// current returns the routing table for the stored state, and rebuilds the cached table if necessary.
func (d *Doors) current() *frontdoor.Table {
	d.tableMu.Lock()
	defer d.tableMu.Unlock()
	select {
	case <-d.outdated:
	default:
		if d.table != nil && time.Since(d.built) < tableLifetime {
			return d.table
		}
	}
	_, d.outdated = d.Store.State("") // get this channel before reading the states, so that no change is missed
	d.table, d.built = frontdoor.New(d.Store.States(), d.Certificates), time.Now()
	return d.table
}

// claim reserves a request's routes until they're stored, so that no other request can take them.
type claim struct{ team *Team }

// take reserves a submission's routes. It fails if another job already has one of the routes, or has reserved it.
func (c *claim) take(s job.Submission) error {
	d, wanted := c.team.Doors, frontdoor.Claims(c.team.Name, s)
	if d == nil || len(wanted) == 0 {
		return nil
	}
	d.claimsMu.Lock()
	defer d.claimsMu.Unlock()
	pending := slices.Concat(slices.Collect(maps.Values(d.claims))...)
	if err := frontdoor.Conflict(append(frontdoor.Routes(d.Store.States()), pending...), c.team.Name, s); err != nil {
		return err
	}
	if d.claims == nil {
		d.claims = map[*claim][]frontdoor.Route{}
	}
	d.claims[c] = wanted
	return nil
}

func (c *claim) release() {
	if d := c.team.Doors; d != nil {
		d.claimsMu.Lock()
		defer d.claimsMu.Unlock()
		delete(d.claims, c)
	}
}

// takeForRollback reserves the routes of the version that a job would roll back to. j can be nil.
func (c *claim) takeForRollback(j *job.Job, r job.Rollback) error {
	if j == nil || r.Target(j) == nil {
		return nil // the core reports the missing job or version
	}
	return c.take(job.Submission{Jobs: []job.Spec{r.Target(j).Spec}})
}

func (t *Team) checkRoutes(s job.Submission) error {
	if len(frontdoor.Claims(t.Name, s)) == 0 {
		return nil
	}
	return frontdoor.Conflict(frontdoor.Routes(t.Store.States()), t.Name, s)
}

// RouteStatus returns the status of a job's routes.
func (t *Team) RouteStatus(j *job.Job) []job.RouteStatus {
	if t.Doors == nil || len(j.WantedRoutes()) == 0 {
		return nil
	}
	return t.Doors.current().Status(t.Name, j.Name)
}

// watchDoors tells the core when the front doors have stopped sending requests to the team's draining instances.
func (s *session) watchDoors(ctx context.Context) error {
	for {
		began := time.Now()
		ids := s.team.unrouted()
		rest := max(templateRound, renderRest*time.Since(began))
		if len(ids) > 0 {
			if _, err := ask(ctx, s.team, func(c *core.Core) (none struct{}, _ error) {
				c.Unrouted(ids)
				return none, nil
			}); err != nil {
				return err
			}
		}
		if err := backoff.Sleep(ctx, rest); err != nil {
			return err
		}
	}
}

// unrouted returns the IDs of draining instances that the front doors have stopped routing to, but that aren't marked Unrouted yet.
func (t *Team) unrouted() (ids []string) {
	var waiting []*job.Instance
	state := t.State()
	for _, j := range state.Jobs() {
		if !j.HasHadRoutes() {
			continue
		}
		for i := range state.InstancesFrom(j.Name, 0) {
			if i.Phase == job.Draining && i.Unrouted.IsZero() {
				waiting = append(waiting, i)
			}
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	targets, known := frontdoor.Targets(t.Store.States())
	for _, i := range waiting {
		if known && !targets[i.IP] {
			ids = append(ids, i.ID)
		}
	}
	return ids
}

// doorLabels returns the labels for a task that has routes or ports with addresses, or is a front door.
// Such a task uses only the "cluster" network.
func (t task) doorLabels() map[string]string {
	labels := map[string]string{}
	var ports []uint16
	for _, port := range t.Routed {
		ports = append(ports, t.RoutedPort(port, t.instance))
	}
	if len(ports) > 0 {
		slices.Sort(ports)
		labels[clusternet.RoutedLabel] = netlabel.FormatRouted(slices.Compact(ports))
	}
	if bindings := t.bindings(); len(bindings) > 0 {
		labels[clusternet.BindLabel] = netlabel.FormatBindings(bindings)
	}
	if d := t.FrontDoor; d != nil {
		labels[clusternet.FrontDoorLabel] = netlabel.FormatFrontDoor(doorForwards(d))
	}
	return labels
}

// bindings returns the addresses that the task's published ports are limited to.
func (t task) bindings() (all []netip.AddrPort) {
	for n, p := range t.Ports[:min(len(t.Ports), len(t.instance.Ports))] {
		for _, text := range p.HostIPs() {
			address, _ := netip.ParseAddr(text)                                                // Normalize has checked it
			all = append(all, netip.AddrPortFrom(address, uint16(t.instance.Ports[n].Number))) //nolint:gosec // it's a port
		}
	}
	return all
}

func doorForwards(d *job.FrontDoor) (all []clusternet.Forward) {
	forward := func(outer, inner int) {
		//nolint:gosec // Normalize has checked the ports
		all = append(all, clusternet.Forward{MachinePort: uint16(outer), ContainerPort: uint16(inner), Protocol: clusternet.TCP})
	}
	forward(d.HTTPPort, job.DoorHTTP)
	forward(d.HTTPSPort, job.DoorHTTPS)
	for n, port := range d.RoutePorts() {
		forward(port, job.DoorTCP+n)
	}
	return all
}
