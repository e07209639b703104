// Package discovery tells where the instances of jobs are: as lists for load balancers, and in DNS. Every scheduler answers from
// its own store, so this works without a leader. It imports packages job and store.
package discovery

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"sync"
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

	mu sync.Mutex
	// state is a weak pointer, so that an idle Directory doesn't keep old jobs in memory.
	state weak.Pointer[job.State]
	// services and names, which has the jobs by their name in DNS, are filled on demand.
	services map[string]*Service
	names    map[string]string
}

// refresh returns the current state, and clears the caches if it has changed.
func (d *Directory) refresh() (*job.State, error) {
	if !d.Store.CaughtUp() {
		return nil, fmt.Errorf("%w: it's still starting", job.ErrUnavailable)
	}
	state, _ := d.Store.State(d.Team)
	if state != d.state.Value() {
		d.state, d.services, d.names = weak.Make(state), map[string]*Service{}, nil
	}
	return state, nil
}

// Watch returns a job's service as soon as it has another tag, or when ctx ends.
func (d *Directory) Watch(ctx context.Context, name, tag string) (*Service, error) {
	for {
		_, changed := d.Store.State(d.Team)
		s, err := d.find(name, false)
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

func (d *Directory) find(name string, dns bool) (*Service, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	state, err := d.refresh()
	if err != nil {
		return nil, err
	}
	if dns {
		if d.names == nil {
			d.names = map[string]string{}
			for _, j := range state.Jobs() {
				d.names[job.DNSName(j.Name)] = j.Name
			}
		}
		name = d.names[name]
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

func newService(j *job.Job, instances []*job.Instance) *Service {
	// If the scheduler can't connect to any instance, the problem may well be its own.
	s, blind := &Service{Endpoints: []Endpoint{}}, !slices.ContainsFunc(instances, (*job.Instance).Serving)
	hash := sha256.New()
	for _, i := range instances {
		if i.Serving() || blind && i.Phase == job.Running && i.Unmet == job.Reachable && !i.Standby {
			e := Endpoint{i.ID, i.Version, i.Address, i.Ports}
			// An executor can report anything as its IP address. The DNS server would cache anything else as a host name.
			if _, err := netip.ParseAddr(i.IP); err == nil && len(i.Ports) == 0 && len(j.TaskOf(i).Networks) > 0 {
				e.Address = i.IP
			}
			s.Endpoints = append(s.Endpoints, e)
			fmt.Fprintln(hash, e.Instance, e.Address)
		}
	}
	s.Tag = hex.EncodeToString(hash.Sum(nil)[:8])
	s.JSON, _ = json.Marshal(s) // it has only strings and integers
	return s
}
