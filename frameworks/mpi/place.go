package mpi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"time"
	"uuid"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/gang"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// share is what one agent can contribute.
type share struct {
	offer *framework.Offer // has the resources of all its offers
	ids   []*mesos.OfferID
	ranks int
}

// sized returns the job of a node with n ranks.
func (j Job) sized(n int) client.Job {
	j.Rank.Task = proto.CloneOf(j.Rank.Task)
	for _, r := range j.Rank.Task.GetResources() {
		*r.Scalar.Value *= float64(n)
	}
	return j.Rank
}

func setCommand(task *mesos.TaskInfo, line string) {
	task.Command.Shell, task.Command.Value, task.Command.Arguments = new(true), &line, nil
}

// roomIn returns how many ranks may use an offer.
func (j Job) roomIn(o *framework.Offer) int {
	return sort.Search(cmp.Or(j.PerAgent, max(j.Ranks, math.MaxUint16)), func(n int) bool { return !j.sized(n + 1).Fits(o) })
}

// divide puts as many ranks as fit on as few agents as possible.
func (j Job) divide(offers []*mesos.Offer) (used []*share, placed int) {
	byAgent := map[string]*share{}
	for _, o := range offers {
		o = proto.CloneOf(o)
		if s := byAgent[o.GetAgentId().GetValue()]; s != nil {
			s.offer.Resources, s.ids = append(s.offer.Resources, o.Resources...), append(s.ids, o.Id)
		} else {
			byAgent[o.GetAgentId().GetValue()] = &share{offer: &framework.Offer{Offer: o}, ids: []*mesos.OfferID{o.Id}}
		}
	}
	var places []gang.Place[*share]
	for _, id := range slices.Sorted(maps.Keys(byAgent)) {
		s := byAgent[id]
		if group, found := j.groupOf(s.offer); found {
			places = append(places, gang.Place[*share]{Agent: s, Room: j.roomIn(s.offer), Group: group})
		}
	}
	groups := gang.Arrange(places, j.Ranks)
	if len(groups) == 0 {
		return nil, 0
	}
	for _, p := range groups[0] {
		if p.Agent.ranks = min(p.Room, j.Ranks-placed); p.Agent.ranks > 0 {
			used, placed = append(used, p.Agent), placed+p.Agent.ranks
		}
	}
	return used, placed
}

// groupOf returns an agent's value of the attribute that all ranks must share, and whether it has one.
func (j Job) groupOf(o *framework.Offer) (value string, found bool) {
	for _, a := range o.GetAttributes() {
		if a.GetName() == j.Same {
			return client.AttributeText(a), true
		}
	}
	if j.Same == "hostname" {
		return o.GetHostname(), true
	}
	return "", j.Same == ""
}

// checkRoom returns an error if the job wouldn't even fit an idle cluster.
func (r *runner) checkRoom(ctx context.Context) error {
	agents, err := r.client.Agents(ctx)
	if err != nil || r.Wait {
		return err
	}
	var whole []*mesos.Offer
	for _, a := range agents {
		if len(a.GetTotalResources()) == 0 { // the user may not be allowed to see them
			return nil
		}
		info := a.GetAgentInfo()
		whole = append(whole, &mesos.Offer{
			AgentId: info.Id, Hostname: info.Hostname, Attributes: info.Attributes, Resources: a.GetTotalResources(),
			AllocationInfo: &mesos.Resource_AllocationInfo{Role: &r.Rank.Framework.GetRoles()[0]},
		})
	}
	_, room := r.divide(whole)
	if room == r.Ranks {
		return nil
	}
	if _, err := r.client.Room(ctx, r.Rank); err != nil {
		return fmt.Errorf("%w; pass --wait to wait for suitable agents", err)
	}
	where := "the cluster has"
	if r.Same != "" {
		where = "the agents with the same " + r.Same + " have"
	}
	return fmt.Errorf("%s room for only %d of %d ranks; ask for less, or pass --wait to wait for more agents", where, room, r.Ranks)
}

// place collects offers until all ranks fit, and then launches all nodes at once.
func (r *runner) place(ctx context.Context) error {
	var held []*mesos.Offer
	var hold gang.Hold
	ask := time.NewTimer(client.RequestAfter)
	defer ask.Stop()
	for reported := -1; ; {
		shares, placed := r.divide(held)
		if placed == r.Ranks {
			r.launch(shares, held)
			return nil
		}
		if !hold.Began.IsZero() && time.Now().After(hold.Until) && r.exceedsShare(ctx) {
			hold.Until = time.Now().Add(gang.Period)
		}
		if was := !hold.Began.IsZero(); !hold.Keeps(time.Now(), rand.Float64()) { //nolint:gosec // it only breaks ties between jobs
			if was && placed > reported {
				r.Say("waiting: there is room for %d of %d ranks (for details, run `mezzo explain %s`)", placed, r.Ranks, r.framework.ID())
				reported = placed
			}
			r.decline(held)
			if held = nil; was && placed == 0 { // the cluster is full, and no other gang is in the way
				hold = gang.Hold{Until: time.Now().Add(gang.Period)}
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Until(hold.Until)):
		case <-ask.C:
			r.request(ctx)
			ask.Reset(client.RequestEvery)
		case e := <-r.events:
			held = append(slices.DeleteFunc(held, func(o *mesos.Offer) bool {
				return e.Subscribed != nil || proto.Equal(o.Id, e.GetRescind().GetOfferId())
			}), e.GetOffers().GetOffers()...)
		}
	}
}

func (r *runner) launch(shares []*share, held []*mesos.Offer) {
	r.framework.Suppress()
	r.frameworkID = r.framework.ID()
	name := "mpi-" + uuid.New().String()[:8]
	for i, s := range shares {
		n := &node{id: fmt.Sprintf("%s.%d", name, i), agent: s.offer.GetAgentId().GetValue(), host: s.offer.GetHostname(), ranks: s.ranks}
		task := r.sized(n.ranks).Task
		task.TaskId.Value, task.AgentId = &n.id, s.offer.AgentId
		setCommand(task, awaitCommand)
		task.Resources, _ = s.offer.Take(task.Resources...)
		r.framework.Accept(s.ids, time.Hour, framework.Launch(task))
		r.add(n)
		held = slices.DeleteFunc(held, func(o *mesos.Offer) bool { return o.GetAgentId().GetValue() == n.agent })
	}
	r.decline(held)
	r.framework.Request()
}

func (r *runner) decline(offers []*mesos.Offer) {
	var ids []*mesos.OfferID
	for _, o := range offers {
		ids = append(ids, o.Id)
	}
	if len(ids) > 0 {
		r.framework.Accept(ids, gang.Period/2)
	}
}
