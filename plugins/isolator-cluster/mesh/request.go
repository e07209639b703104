//go:build linux

package mesh

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// answerTimeout is how long a launch or a write waits for the masters.
	answerTimeout = 20 * time.Second
	// retryInterval is how often Blocks calls askAgain. Retries are needed because a new leader may not know a group's tasks yet.
	retryInterval = time.Second
	// maxRequest is the largest request that the masters accept from an agent, in bytes.
	maxRequest = 8 << 10
)

// want is the agent's request for addresses for one group.
type want struct {
	addresses int
	// waiting counts the launches that are blocked until the masters answer.
	waiting int
}

// Blocks returns a group's address blocks on this agent, oldest first. It waits until they hold at least the needed number of
// addresses, counting those in use. Most calls don't wait, because Blocks asks the masters for more addresses ahead of time.
func (m *Mesh) Blocks(ctx context.Context, g lease.Group, needed int) ([]netip.Prefix, error) {
	if err := g.Validate(); err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	defer m.ask(g, needed+needed/4)()
	m.askAgain(g) // m.ask sends nothing if the agent has already requested these addresses
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for {
		m.mu.Lock()
		view, obstacle, advanced := m.view, m.obstacle, m.advanced
		m.mu.Unlock()
		switch blocks, has := view.Own.BlocksOf(g); {
		case obstacle != nil:
			return nil, sdk.Errorf(sdk.FailedPrecondition, "%w", obstacle)
		case has >= needed && !slices.Contains(view.Own.Closing, g):
			return blocks, nil
		case slices.Contains(view.Own.Refused, g):
			return nil, sdk.Errorf(sdk.ResourceExhausted, "%s", view.Own.Refusal)
		}
		select {
		case <-advanced:
		case <-retry.C:
			m.askAgain(g)
		case <-ctx.Done():
			return nil, unanswered(view, g)
		}
	}
}

// askAgain asks the leader to recheck this agent's tasks, if the leader's last check found no task of group g.
func (m *Mesh) askAgain(g lease.Group) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if lacksProof(m.view.Own, g) && time.Since(m.retried) > retryInterval/2 { // every waiting launch retries, so limit the rate
		m.retried = time.Now()
		m.self.Attempt++
		m.publish.send()
	}
}

// lacksProof reports whether the leader's last check found no task in the group on this agent.
func lacksProof(own lease.Lease, g lease.Group) bool {
	return slices.Contains(own.Unproven, g) || slices.Contains(own.Closing, g)
}

func unanswered(v lease.View, g lease.Group) error {
	if lacksProof(v.Own, g) {
		return sdk.Errorf(sdk.FailedPrecondition, "the masters give an agent addresses for %q only after they have launched such a task there: "+
			"launch the container through a framework", g.Principal)
	}
	if !v.Network.Range.IsValid() {
		return sdk.Errorf(sdk.Unavailable, `the masters haven't set up the network cluster: they need the block plugin "hook" "cluster"`)
	}
	return sdk.Errorf(sdk.Unavailable, "the masters haven't given this agent addresses: %s",
		cmp.Or(v.Own.Refusal, "see `mezzo status` for whether they and their plugin cluster are running"))
}

// ask requests addresses for a group, unless the group already has enough. The agent keeps asking at least until done is called.
func (m *Mesh) ask(g lease.Group, addresses int) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	mayBeFreed := g.Zone != "" && slices.Contains(m.view.Own.Closing, g)
	if _, has := m.view.Own.BlocksOf(g); has >= addresses && !mayBeFreed || m.obstacle != nil {
		return func() {}
	}
	w := m.wants[g]
	if w == nil {
		// Each change to the request costs a write. So old wants are removed only here, where the request changes anyway.
		maps.DeleteFunc(m.wants, func(_ lease.Group, old *want) bool { return old.waiting == 0 })
		w = &want{}
		m.wants[g] = w
	}
	w.addresses = max(w.addresses, addresses)
	w.waiting++
	m.publish.send()
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		w.waiting--
	}
}

// keepPublishing writes the agent's request to its entry on the masters whenever the request changes. It never deletes
// the entry, because that would end the lease.
func (m *Mesh) keepPublishing(ctx context.Context) {
	pause, logged := backoff.Backoff{First: 100 * time.Millisecond, Last: 2 * time.Second}, ""
	for ctx.Err() == nil {
		err := m.publishOnce(ctx)
		if err == nil {
			pause.Reset()
			select {
			case <-m.publish:
			case <-ctx.Done():
			}
			continue
		}
		if !errors.Is(err, document.ErrConflict) && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			m.log.Warn("could not send the masters this agent's request; trying again", "error", err)
		}
		_ = pause.Wait(ctx)
	}
}

func (m *Mesh) publishOnce(ctx context.Context) error {
	c, needed := m.nextChange()
	if !needed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	version, err := m.host.Documents.Write(ctx, c)
	if err != nil {
		return err
	}
	// Record the write locally, so that the next change doesn't have to wait for the masters to send the updated entry back.
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries[m.selfID].Version == c.Replaces {
		m.take(document.Document{Key: c.Key, Version: version, Data: c.Data})
	}
	return nil
}

// nextChange returns the change that updates the agent's entry. It returns false if the entry is up to date or can't be written yet.
func (m *Mesh) nextChange() (document.Change, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.host.Documents == nil || m.agentID == "" || m.agentID != m.selfID || !m.network.Range.IsValid() {
		return document.Change{}, false
	}
	entry := m.entries[m.agentID]
	c := document.Change{
		Key:      document.Key{Owner: m.host.Instance, Name: document.AgentEntry(m.agentID)},
		Replaces: entry.Version, Audience: document.Cluster, Data: m.encodeRequest(),
	}
	return c, !bytes.Equal(c.Data, entry.Data)
}

func (m *Mesh) encodeRequest() []byte {
	r := m.self
	r.ReadsTags = true
	r.Problems, r.Warnings = m.listFindings()
	for g, w := range m.wants {
		r.Wants = append(r.Wants, lease.Want{Group: g, Addresses: w.addresses})
	}
	slices.SortFunc(r.Wants, func(a, b lease.Want) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Zone, b.Zone))
	})
	data, _ := json.Marshal(r) // marshaling plain values can't fail
	if len(data) > maxRequest {
		// The request is too large because many teams are starting at once. Drop the wants that are already met or
		// that no launch waits for, and leave any that still don't fit for a later request.
		r.Wants = slices.DeleteFunc(r.Wants, func(w lease.Want) bool {
			_, has := m.leases[m.agentID].BlocksOf(w.Group)
			return has >= w.Addresses || m.wants[w.Group].waiting == 0
		})
		for data, _ = json.Marshal(r); len(data) > maxRequest && len(r.Wants) > 0; data, _ = json.Marshal(r) {
			r.Wants = r.Wants[:len(r.Wants)/2]
		}
	}
	return data
}
