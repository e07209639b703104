package sim

import (
	"maps"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// disk is an agent's disk. Later processes can read all writes. After a crash of the machine, a write is only
// certain to survive if it was synced, which happens within a second.
type disk struct {
	w *world
	// live is what a process reads. synced is what is left if the machine crashes now, and unsynced are the
	// writes since then.
	live, synced map[string][]byte
	unsynced     [][]record.Op
	syncing      bool
	// agentID is the content of the durable store.
	agentID string
	// reserved and operations are what agent.SaveOperations has stored.
	reserved   []byte
	operations map[string][]byte
	// volumes are the IDs of the persistent volumes that have a folder.
	volumes  map[string]bool
	provider provider
	// full makes the next append fail, and failing the next synced write.
	full, failing bool
	// lacking says why there is no room for new tasks, or is empty if there is.
	lacking string
}

func newDisk(w *world) *disk {
	return &disk{w: w, volumes: map[string]bool{}, provider: newProvider(w), live: map[string][]byte{}, synced: map[string][]byte{}, operations: map[string][]byte{}}
}

// append writes a batch of operations.
func (d *disk) append(ops []record.Op) {
	put(d.live, ops)
	d.unsynced = append(d.unsynced, ops)
	if !d.syncing {
		d.syncing = true
		d.w.after(time.Second, d.sync)
	}
}

func (d *disk) sync() {
	d.syncing = false
	for _, ops := range d.unsynced {
		put(d.synced, ops)
	}
	d.unsynced = nil
}

// crash loses the unsynced writes, except for the first few.
func (d *disk) crash() {
	for _, ops := range d.unsynced[:d.w.rng.IntN(len(d.unsynced)+1)] {
		put(d.synced, ops)
	}
	if len(d.unsynced) > 0 {
		d.w.cover.hit("outcome", "machine crashed with unsynced writes")
	}
	d.unsynced = nil
	d.live = maps.Clone(d.synced)
}

func put(values map[string][]byte, ops []record.Op) {
	for _, op := range ops {
		if op.Value == nil {
			delete(values, op.Key)
		} else {
			values[op.Key] = op.Value
		}
	}
}

// keep makes a change in the durable store.
func (m *machine) keep(op agent.Durable) {
	d := m.disk
	switch op := op.(type) {
	case agent.SaveAgent:
		d.agentID = op.AgentID
	case agent.ForgetAgent:
		m.w.ledger.lostOperations(d.agentID)
		d.agentID, d.operations = "", map[string][]byte{}
	case agent.SaveOperations:
		m.keepOperations(op)
	}
}
