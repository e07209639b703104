// Package discovery tells where the instances of jobs are: as lists for load balancers, and in DNS. Every scheduler answers from
// its own store, so this works without a leader. It imports packages job and store.
package discovery

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// Endpoint is an instance that should get requests.
type Endpoint struct {
	Instance string          `json:"instance"`
	Version  int             `json:"version"`
	Address  string          `json:"address"`
	Ports    []job.BoundPort `json:"ports"`

	// behind is the address of the instance's agent, if Address is in a CNI network. That may not span machines.
	behind string
}

// Service has the endpoints of a job. It's never modified.
type Service struct {
	// Tag changes when the endpoints do. It's the same on all schedulers.
	Tag       string     `json:"tag"`
	Endpoints []Endpoint `json:"endpoints"`
	// JSON is the encoded service, which all clients share.
	JSON []byte `json:"-"`
}

// Directory has the services of a team. It's safe for concurrent use.
type Directory struct {
	Store *store.Store
	Team  string

	// waiting counts the queries for single instances.
	waiting atomic.Int64
	rosters rosters

	mu sync.Mutex
	// state is a weak pointer, so that an idle Directory doesn't keep old jobs in memory.
	state weak.Pointer[job.State]
	// services is filled on demand.
	services map[serviceKey]*Service
}

type serviceKey struct {
	job  string
	view View
}

var errStarting = fmt.Errorf("%w: it's still starting", job.ErrUnavailable)

// refresh returns the current state, and clears the cache if it has changed.
func (d *Directory) refresh() (*job.State, error) {
	if !d.Store.CaughtUp() {
		return nil, errStarting
	}
	state, _ := d.Store.State(d.Team)
	if state != d.state.Value() {
		d.state, d.services = weak.Make(state), map[serviceKey]*Service{}
	}
	return state, nil
}

// Watch returns a job's service as soon as it has another tag, or when ctx ends.
func (d *Directory) Watch(ctx context.Context, name string, view View, tag string) (*Service, error) {
	for {
		_, changed := d.Store.State(d.Team)
		s, err := d.find(name, view)
		if err != nil || s.Tag != tag {
			return s, err
		}
		select {
		case <-changed:
			time.Sleep(time.Duration(len(s.Endpoints)) * 20 * time.Microsecond) // long lists are built less often
		case <-ctx.Done():
			return s, nil
		}
	}
}

func (d *Directory) find(name string, view View) (*Service, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	state, err := d.refresh()
	if err != nil {
		return nil, err
	}
	j := state.Job(name)
	if j == nil {
		return nil, fmt.Errorf("job %.130q: %w", name, job.ErrNotFound)
	}
	key := serviceKey{j.Name, view} // not name, which would keep a request's whole URL in memory
	if d.services[key] == nil {
		d.services[key] = newService(j, state.Instances(name), view)
	}
	return d.services[key], nil
}

// sample returns up to maxRecords endpoints for the DNS name of a job or an instance, in random order. It doesn't use the cache or its
// lock: all teams' queries wait in one line, and a team could force a rebuild before every query.
func (d *Directory) sample(dnsName string, from asker) ([]Endpoint, error) {
	if !d.Store.CaughtUp() {
		return nil, errStarting
	}
	state, _ := d.Store.State(d.Team)
	if len(from.findInGroup(state, dnsName)) > 0 {
		return d.peers(dnsName, from), nil
	}
	jobs := from.findAll(state, dnsName)
	if len(jobs) == 0 {
		if endpoints, exists := d.members(dnsName, from); exists {
			return endpoints, nil
		}
		return d.instance(dnsName, from, startWait)
	}
	var all []Endpoint
	for _, j := range jobs {
		all = append(all, endpointsOf(j, listed(from.instancesOf(state, j), maxRecords-len(all)), from.view)...)
	}
	return shuffled(all), nil
}

// shuffled puts endpoints in random order, because many clients use only the first.
func shuffled(all []Endpoint) []Endpoint {
	rand.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	return all
}

// listed returns the instances that should get requests. most limits how many.
func listed(instances iter.Seq[*job.Instance], most int) (found []*job.Instance) {
	collect := func(wanted func(*job.Instance) bool) {
		for i := range instances {
			if len(found) == most {
				return
			}
			if wanted(i) {
				found = append(found, i)
			}
		}
	}
	if collect((*job.Instance).Serving); len(found) == 0 {
		// If the scheduler can't connect to any instance, the problem may well be its own.
		collect(func(i *job.Instance) bool { return i.Phase == job.Running && i.Unmet == job.Reachable && !i.Standby })
	}
	return found
}

func endpointsOf(j *job.Job, instances []*job.Instance, view View) []Endpoint {
	tasks := map[int]*job.Task{} // by revision; TaskOf would search all versions for each instance
	for _, v := range j.Versions {
		tasks[v.Revision] = &v.Spec.Task
	}
	all := make([]Endpoint, len(instances))
	for n, i := range instances {
		all[n] = Endpoint{Instance: i.ID, Version: i.Version, Address: i.Address, Ports: i.PublishedPorts()}
		if len(all[n].Ports) > 0 {
			all[n].Address = cmp.Or(all[n].Ports[0].HostIP, i.Address)
		}
		// An executor can report anything as its IP address. The DNS server would cache anything else as a host name.
		t := tasks[i.Revision]
		if t != nil && len(t.Networks) > 0 && isAddress(i.IP) && (len(all[n].Ports) == 0 || view == Inside && t.OnCluster()) {
			all[n] = containerOf(t, i)
		}
	}
	return all
}

// containerOf returns the endpoint at the own address of an instance with networks.
func containerOf(t *job.Task, i *job.Instance) Endpoint {
	e := Endpoint{Instance: i.ID, Version: i.Version, Address: i.IP, Ports: t.InnerPorts(i)}
	if !t.OnCluster() {
		e.behind = i.Address
	}
	return e
}

func newService(j *job.Job, instances []*job.Instance, view View) *Service {
	s, hash := &Service{Endpoints: endpointsOf(j, listed(slices.Values(instances), len(instances)), view)}, sha256.New()
	for _, e := range s.Endpoints {
		fmt.Fprintln(hash, e.Instance, e.Address)
	}
	s.Tag = hex.EncodeToString(hash.Sum(nil)[:8])
	s.JSON, _ = json.Marshal(s) // it has only strings and integers
	return s
}

// ByIndex returns a job's endpoints in the order of their instances' indexes, and those instances. It reports false if there is no such job.
func ByIndex(state *job.State, name string, view View) (_ []Endpoint, _ []*job.Instance, found bool) {
	j := state.Job(name)
	if j == nil {
		return nil, nil, false
	}
	instances := listed(state.InstancesFrom(name, 0), -1)
	slices.SortStableFunc(instances, func(a, b *job.Instance) int { return a.Index - b.Index })
	return endpointsOf(j, instances, view), instances, true
}
