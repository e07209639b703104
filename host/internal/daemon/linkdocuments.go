package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// subscribe syncs the agent's copy of the shared documents over its connection to the master. Until ctx ends, it
// updates the subscription whenever the plugins need different documents. Call it before a.client starts running.
func (a *agentDaemon) subscribe(ctx context.Context) *link.Subscriber {
	if a.besideMaster {
		s := a.client.Subscribe(nil)
		a.plugins.SendEntriesTo(s) // send writes through the leader, which may be another master, so that linkHandler.Witness sees them
		return s
	}
	s := a.client.Subscribe(a.documents)
	a.documents.WriteTo(s)
	read := func() <-chan struct{} {
		owners, changed := a.plugins.DocumentOwners()
		if i := slices.Index(owners, document.Host); i >= 0 {
			owners[i] = replica.Teams.String()
		}
		if a.Follower != nil {
			owners = append(owners, replica.ClusterFile.String())
		}
		s.Read(append(owners, transport.MastersKey.String())) // every agent needs the masters' addresses
		return changed
	}
	go func(changed <-chan struct{}) {
		for {
			select {
			case <-changed:
				changed = read()
			case <-ctx.Done():
				return
			}
		}
	}(read())
	return s
}

const sweepInterval = 2 * time.Second

// sweepEntries deletes the shared-document entries of agents that have left the registry, until the epoch ends.
// Unreachable agents keep their entries. Polling is needed because a leader can die between removing an agent and
// deleting the entry, and because an agent's last write can arrive late.
func (e *epoch) sweepEntries() {
	members := func() (func(string) bool, error) {
		state, err := e.daemon.store.State()
		return func(agent string) bool {
			_, admitted := state.Agents[agent]
			_, unreachable := state.Unreachable[agent]
			return admitted || unreachable
		}, err
	}
	for backoff.Sleep(e.ctx, sweepInterval) == nil {
		if err := link.DeleteEntries(e.ctx, e.daemon.documents, members); err != nil {
			e.daemon.Log.Debug("entries of former agents not deleted yet", "error", err)
		}
	}
}
