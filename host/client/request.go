package client

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// RequestAfter is how long a job waits for offers before it sends a request. Most jobs have started by then.
	RequestAfter = time.Second
	// RequestEvery is how often a waiting job updates the choice of agents in its request.
	RequestEvery = 30 * time.Second
)

// Request describes the job's resource needs, for use in a REQUEST call. If agent is empty, any agent will do.
func (j Job) Request(agent string) *mesos.Request {
	r := &mesos.Request{Resources: j.resources()}
	if agent != "" {
		r.AgentId = &mesos.AgentID{Value: &agent}
	}
	if n := uint64(len(j.Ports)); n > 0 { // the range 1-n only says how many ports the job needs, not which ones
		r.Resources = append(r.Resources, &mesos.Resource{
			Name: new("ports"), Type: mesos.Value_RANGES.Enum(), Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{{Begin: new(uint64(1)), End: &n}}},
		})
	}
	for _, one := range r.Resources {
		one.AllocationInfo = &mesos.Resource_AllocationInfo{Role: new(j.role())}
	}
	return r
}

// Vacancy is an agent that could run a job if it were idle.
type Vacancy struct {
	// Whole is an offer of all the agent's resources.
	Whole *framework.Offer
	// Free is how many copies of the job fit into the agent's unused resources. It can be a fraction, such as 0.5.
	Free float64
}

// Vacancies returns the active agents that could run the job, emptiest first. It also reports whether the job's constraints
// rule out any agent. If they do, a request must name specific agents, because the allocator doesn't know about constraints.
func (c *Client) Vacancies(ctx context.Context, job Job) (all []Vacancy, restricted bool, err error) {
	agents, err := c.Agents(ctx)
	for _, a := range agents {
		info := a.GetAgentInfo()
		restricted = restricted || !meets(job.Constraints, info.GetHostname(), info.GetAttributes())
		v := Vacancy{Free: math.Inf(1), Whole: &framework.Offer{Offer: &mesos.Offer{
			AgentId: info.GetId(), Hostname: new(info.GetHostname()), Attributes: info.GetAttributes(), Resources: a.GetTotalResources(),
			AllocationInfo: &mesos.Resource_AllocationInfo{Role: new(job.role())},
		}}}
		if !a.GetActive() || !job.Fits(v.Whole) {
			continue
		}
		for _, r := range job.resources() {
			if need := r.GetScalar().GetValue(); need > 0 {
				v.Free = min(v.Free, (sumOf(a.GetTotalResources(), r.GetName())-sumOf(a.GetAllocatedResources(), r.GetName()))/need)
			}
		}
		all = append(all, v)
	}
	slices.SortFunc(all, func(a, b Vacancy) int {
		return cmp.Or(cmp.Compare(b.Free, a.Free), cmp.Compare(a.Whole.GetAgentId().GetValue(), b.Whole.GetAgentId().GetValue()))
	})
	return all, restricted, err
}

func sumOf(resources []*mesos.Resource, name string) (sum float64) {
	for _, r := range resources {
		if r.GetName() == name {
			sum += r.GetScalar().GetValue()
		}
	}
	return sum
}

// request periodically tells the allocator which resources the job needs, until the job is launched or ctx ends.
func (r *runner) request(ctx context.Context) {
	for pause := RequestAfter; backoff.Sleep(ctx, pause) == nil; pause = RequestEvery {
		if !r.whileWaiting(func() {}) {
			return
		}
		var entries []*mesos.Request
		switch vacancies, restricted, err := r.client.Vacancies(ctx, r.job); {
		case err != nil:
			continue // try again later; the job gets offers even without a request
		case !restricted:
			entries = append(entries, r.job.Request(""))
		case len(vacancies) > 0:
			entries = append(entries, r.job.Request(vacancies[0].Whole.GetAgentId().GetValue()))
		}
		r.whileWaiting(func() {
			r.requested = true
			r.framework.Request(entries...)
		})
	}
}

// whileWaiting runs the callback under the lock if the job is still waiting for an offer. It reports whether the callback ran.
func (r *runner) whileWaiting(do func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiting := r.agent == "" && !r.leaving
	if waiting {
		do()
	}
	return waiting
}
