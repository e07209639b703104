package master

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// newTotal is the content of a ResourcesChanged message.
type newTotal struct {
	all, added resource.Resources
	providers  []*mesos.ResourceProviderInfo
	// providersSize estimates their memory.
	providersSize int
}

func readNewTotal(m *linkv1.ResourcesChanged) (*newTotal, error) {
	all, err := readTotal(m.GetResources())
	added, err2 := readTotal(m.GetAdded())
	t := &newTotal{all: all, added: added}
	for i, data := range m.GetProviderInfos() {
		info := &mesos.ResourceProviderInfo{}
		if i == linkv1.MaxProviders || len(data) > linkv1.MaxProviderInfo {
			return nil, errors.New("the resource providers are too many or too large")
		}
		parts, err := decodeCounted(data, info)
		if err != nil {
			return nil, fmt.Errorf("a resource provider is malformed: %w", err)
		}
		t.providers, t.providersSize = append(t.providers, info), t.providersSize+len(data)+partOverhead*parts
	}
	return t, cmp.Or(err, err2)
}

// growth returns an upper bound for the extra memory that an agent takes with this total.
func (t *newTotal) growth(a *Agent, number uint64) int {
	more := totalSize(t.all) - totalSize(a.reported)
	if number != 0 && number == a.totals {
		more = totalSize(t.all.Revocable()) - totalSize(a.reported.Revocable()) + totalSize(t.added)
	}
	return more + t.providersSize - a.providersSize
}

// resourcesChanged handles the new total of an agent, for example after a GPU has died. Offers that no longer fit are
// taken back, and so are all with revocable resources if those have changed.
// The registry doesn't need the total, because the agent tells it again when it reregisters.
func (m *Master) resourcesChanged(a *Agent, ev AgentMessage) {
	if ev.invalid == nil {
		ev.invalid = m.checkPeer(a.peer, ev.total.growth(a, ev.Msg.GetResourcesChanged().GetTotalNumber()))
	}
	if ev.invalid != nil {
		m.count(countDroppedMessages)
		m.warn("agent's new resources ignored", slog.String("agent", a.ID), slog.String("reason", ev.invalid.Error()))
		return
	}
	m.count(countUpdateAgent)
	a = m.editAgent(a.ID)
	a.Providers, a.providersSize = ev.total.providers, ev.total.providersSize
	estimated := !a.reported.Revocable().Equal(ev.total.all.Revocable())
	if number := ev.Msg.GetResourcesChanged().GetTotalNumber(); number != 0 && number == a.totals {
		// Only the revocable and the added resources are news. The others lack the operations that are on their way to the agent.
		a.reported = addOrKeep(a.reported.NonRevocable(), ev.total.all.Revocable())
		if sum, err := a.reported.Add(ev.total.added); err == nil && checkTotal(sum) == nil {
			a.reported = sum
		}
	} else {
		a.reported, a.totals = ev.total.all, number
		const longest = 1000 // an agent could fill the disk otherwise
		text := a.reported.String()
		m.info("agent's resources changed", slog.String("agent", a.ID), slog.String("resources", text[:min(len(text), longest)]))
	}
	m.excludeOrphans(a)
	m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region)})
	m.offersOn.each(a.ID, func(o *Offer) {
		a := m.agents.get(o.Agent)
		if a.overcommitted {
			m.weighUses(a)
		}
		if estimated && !o.Resources.Revocable().IsEmpty() || a.overcommitted && !a.hasRoomFor(o) {
			m.returnOffer(o, true, nil)
		}
	})
}

// hasRoomFor reports whether an agent's total has an offer's resources besides everything else that is used or offered.
func (a *Agent) hasRoomFor(o *Offer) bool {
	without := *a
	without.copyUses()
	u := without.editUse(o.Framework)
	u.Offered = subtract(u.Offered, o.Resources)
	without.updateFree()
	return without.Free.Covers(o.Resources.Unallocate())
}
