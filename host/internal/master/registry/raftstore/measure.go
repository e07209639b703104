package raftstore

import (
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/telemetry/timing"
)

// measures has the store's metrics.
type measures struct {
	queued       atomic.Int64
	fetch, store timing.Timer
}

// begin counts an operation. Call the returned function when the operation ends.
func (m *measures) begin() func() {
	began := time.Now()
	m.queued.Add(1)
	return func() {
		m.queued.Add(-1)
		m.store.Add(time.Since(began))
	}
}

// Metrics adds the metrics of Mesos's registrar, with Mesos's names: queued operations, the encoded size of the
// registry, how long reading and changing it took (in ms), and the number of masters.
func (s *Store) Metrics(into map[string]float64) {
	into["registrar/queued_operations"] = float64(s.measures.queued.Load())
	s.measures.fetch.AddTo(into, "registrar/state_fetch_ms")
	s.measures.store.AddTo(into, "registrar/state_store_ms")
	into["registrar/registry_size_bytes"] = float64(s.fsm.size())
	_, leader := s.raft.LeaderWithID()
	into["registrar/log/recovered"] = 0
	if leader != "" {
		into["registrar/log/recovered"] = 1
	}
	into["registrar/log/writes"] = float64(s.db.batches.Load())
	reachable, all := s.following(s.raft.CurrentTerm())
	into["registrar/log/ensemble_size"] = float64(all)
	if string(leader) == s.id {
		into["registrar/log/ensemble_reachable"] = float64(reachable)
	}
}
