package master

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// pieceKey groups equal entries of a REQUEST call.
type pieceKey struct{ role, agent, amounts string }

func (k pieceKey) compare(o pieceKey) int {
	return cmp.Or(cmp.Compare(k.role, o.role), cmp.Compare(k.agent, o.agent), cmp.Compare(k.amounts, o.amounts))
}

// request replaces the resources that a framework is waiting for. The call has no response, so invalid entries are
// logged and skipped.
func (m *Master) request(f *Framework, entries []*mesos.Request) {
	m.count(countResourceRequest)
	pieces := map[pieceKey]allocator.Piece{}
	loop.Each(m.budget, entries, func(entry *mesos.Request) {
		if err := m.addPiece(f, entry, pieces); err != nil {
			m.ignoreRequest(f, err)
		}
	})
	m.budget.Then(func() {
		f := m.editFramework(f.ID)
		if f == nil || !f.Connected {
			return
		}
		requests := m.requestsOf(f, pieces)
		if err := m.checkMemory(f.Principal, requestsSize(requests)-requestsSize(f.requests)); err != nil {
			m.ignoreRequest(f, err)
			requests = nil // drop the earlier requests too, because they're outdated
		}
		m.setRequests(f, requests)
	})
}

func (m *Master) ignoreRequest(f *Framework, why error) {
	m.complain(slog.LevelWarn, f.Principal, "resource request ignored", slog.String("framework", f.ID), slog.String("reason", truncate(why.Error())))
}

// addPiece forwards one entry of a REQUEST call to the allocator, and adds it to pieces. Equal entries share one Piece, which counts them.
func (m *Master) addPiece(f *Framework, entry *mesos.Request, pieces map[pieceKey]allocator.Piece) error {
	parts := conversion.Parts(entry.GetResources())
	m.weighParts(parts)
	if parts > conversion.MaxParts || proto.Size(entry) > linkv1.MaxOrder { // the entry has to fit into a message to the allocator
		m.count(countDroppedMessages)
		return errors.New("it's too large")
	}
	resources, err := wire.FromMesos(entry.GetResources())
	if err != nil {
		return err
	}
	agent := entry.GetAgentId().GetValue()
	m.updateAllocator(allocator.Requested{Framework: f.ID, Agent: agent, Resources: resources})
	if resources.IsEmpty() {
		return nil
	}
	role, err := requestedRole(f, resources.AllocationRoles())
	if err != nil {
		return err
	}
	amounts := resources.Cardinalities()
	key := pieceKey{role, agent, amounts.String()}
	pieces[key] = allocator.Piece{Agent: agent, Amounts: amounts, Count: pieces[key].Count + 1}
	return nil
}

// requestedRole returns the role that a REQUEST entry is for, given the roles in its resources' allocation_info.
func requestedRole(f *Framework, roles []string) (string, error) {
	switch {
	case len(roles) > 1:
		return "", errors.New("its resources have different roles in allocation_info")
	case roles[0] == "" && len(f.Roles) == 1:
		return f.Roles[0], nil
	case roles[0] == "":
		return "", errors.New("the framework doesn't have exactly one role, so the resources need allocation_info")
	case !f.HasRole(roles[0]):
		return "", fmt.Errorf("the framework doesn't have the role %q", roles[0])
	}
	return roles[0], nil
}

// requestsOf groups the entries of a REQUEST call into one request per role. An unchanged request keeps its original Since time.
func (m *Master) requestsOf(f *Framework, pieces map[pieceKey]allocator.Piece) (requests []allocator.Request) {
	for _, key := range slices.SortedFunc(maps.Keys(pieces), pieceKey.compare) {
		if len(requests) == 0 || requests[len(requests)-1].Role != key.role {
			requests = append(requests, allocator.Request{Role: key.role, Since: m.now.Wall})
		}
		last := &requests[len(requests)-1]
		last.Pieces = append(last.Pieces, pieces[key])
	}
	for i, r := range requests {
		at, found := slices.BinarySearchFunc(f.requests, r.Role, func(old allocator.Request, role string) int { return cmp.Compare(old.Role, role) })
		if found && slices.EqualFunc(f.requests[at].Pieces, r.Pieces, samePiece) {
			requests[i].Since = f.requests[at].Since
		}
	}
	return requests
}

func samePiece(a, b allocator.Piece) bool {
	return a.Agent == b.Agent && a.Count == b.Count && a.Amounts.Equal(b.Amounts)
}

// setRequests replaces a framework's requests, charges its principal for them, and tells the allocator.
func (m *Master) setRequests(f *Framework, requests []allocator.Request) {
	m.charge(f.account, requestsSize(requests)-requestsSize(f.requests), 0)
	f.requests, f.hasRequested = requests, true
	m.updateAllocator(allocator.Waiting{Framework: f.ID, Requests: requests})
}

// dropRequests withdraws a framework's requests when its stream ends. The scheduler that subscribes next may want something else.
func (m *Master) dropRequests(f *Framework) {
	if len(f.requests) > 0 {
		m.setRequests(f, nil)
	}
}

func (m *Master) dropRequestsOfOldRoles(f *Framework) {
	kept := slices.DeleteFunc(slices.Clone(f.requests), func(r allocator.Request) bool { return !f.HasRole(r.Role) })
	if len(kept) < len(f.requests) {
		m.setRequests(f, kept)
	}
}

// requestsSize estimates the memory that requests take, including the allocator's copy of them.
func requestsSize(requests []allocator.Request) (size int) {
	for _, r := range requests {
		size += partOverhead + textWeight*len(r.Role)
		for _, p := range r.Pieces {
			size += partOverhead + textWeight*len(p.Agent)
			for name := range p.Amounts.All() {
				size += partOverhead + textWeight*len(name)
			}
		}
	}
	return size
}
