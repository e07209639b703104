// Package discovery tells where the instances of jobs are: as lists for load balancers, and in DNS. Every scheduler answers from
// its own store, so this works without a leader. It imports packages job and store.
package discovery

import (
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

	mu sync.Mutex
	// state is a weak pointer, so that an idle Directory doesn't keep old jobs in memory.
	state weak.Pointer[job.State]
	// services is filled on demand.
	services map[string]*Service
}

var errStarting = fmt.Errorf("%w: it's still starting", job.ErrUnavailable)

// refresh returns the current state, and clears the cache if it has changed.
func (d *Directory) refresh() (*job.State, error) {
	if !d.Store.CaughtUp() {
		return nil, errStarting
	}
	state, _ := d.Store.State(d.Team)
	if state != d.state.Value() {
		d.state, d.services = weak.Make(state), map[string]*Service{}
	}
	return state, nil
}

// Watch returns a job's service as soon as it has another tag, or when ctx ends.
func (d *Directory) Watch(ctx context.Context, name, tag string) (*Service, error) {
	for {
		_, changed := d.Store.State(d.Team)
		s, err := d.find(name)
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

func (d *Directory) find(name string) (*Service, error) {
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
	if d.services[name] == nil {
		d.services[j.Name] = newService(j, state.Instances(name)) // not name, which would keep a request's whole URL in memory
	}
	return d.services[name], nil
}

// sample returns up to maxRecords endpoints for the DNS name of a job or an instance, in random order. It doesn't use the cache or its
// lock: all teams' queries wait in one line, and a team could force a rebuild before every query.
func (d *Directory) sample(dnsName string) ([]Endpoint, error) {
	if !d.Store.CaughtUp() {
		return nil, errStarting
	}
	state, _ := d.Store.State(d.Team)
	j := state.JobInDNS(dnsName)
	if j == nil {
		return d.instance(dnsName, startWait)
	}
	chosen := listed(state.InstancesFrom(j.Name, rand.N(1<<30)), maxRecords)
	rand.Shuffle(len(chosen), func(a, b int) { chosen[a], chosen[b] = chosen[b], chosen[a] }) // many clients use only the first
	return endpointsOf(j, chosen), nil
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

func endpointsOf(j *job.Job, instances []*job.Instance) []Endpoint {
	networked := map[int]bool{} // by revision; TaskOf would search all versions for each instance
	for _, v := range j.Versions {
		if len(v.Spec.Task.Networks) > 0 {
			networked[v.Revision] = true
		}
	}
	all := make([]Endpoint, len(instances))
	for n, i := range instances {
		all[n] = Endpoint{i.ID, i.Version, i.Address, i.Ports}
		if len(i.Ports) > 0 || !networked[i.Revision] {
			continue
		}
		// An executor can report anything as its IP address. The DNS server would cache anything else as a host name.
		if isAddress(i.IP) {
			all[n].Address = i.IP
		}
	}
	return all
}

func newService(j *job.Job, instances []*job.Instance) *Service {
	s, hash := &Service{Endpoints: endpointsOf(j, listed(slices.Values(instances), len(instances)))}, sha256.New()
	for _, e := range s.Endpoints {
		fmt.Fprintln(hash, e.Instance, e.Address)
	}
	s.Tag = hex.EncodeToString(hash.Sum(nil)[:8])
	s.JSON, _ = json.Marshal(s) // it has only strings and integers
	return s
}

// ByIndex returns a job's endpoints in the order of their instances' indexes, and those instances. It reports false if there is no such job.
func ByIndex(state *job.State, name string) (_ []Endpoint, _ []*job.Instance, found bool) {
	j := state.Job(name)
	if j == nil {
		return nil, nil, false
	}
	instances := listed(state.InstancesFrom(name, 0), -1)
	slices.SortStableFunc(instances, func(a, b *job.Instance) int { return a.Index - b.Index })
	return endpointsOf(j, instances), instances, true
}
