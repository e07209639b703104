package agent

import (
	"log/slog"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// refuseForRoom refuses a task because the machine can't launch any, or memory is lacking. It keeps little more than the task's id, because there
// might be no room for a large task, or for many.
func (a *Agent) refuseForRoom(t *task, ti *mesos.TaskInfo, proof []byte, lacking string) {
	t.shrink(ti, proof)
	t.executor.labels = nil
	size := sizeOf(t.info)
	a.charge(t.framework(), size-t.size)
	t.size = size
	a.refuse(t, refusedStatus(lacking))
}

// continueUnsaved undoes a batch that couldn't be saved because the disk is full. Waiting for space would hold up all messages from the
// master, even the one that kills the task that has filled the disk. Acknowledgements and the work of providers can't be undone, so they're
// saved later.
func (b *operating) continueUnsaved(sync uint64) {
	a := b.a
	a.log(slog.LevelError, "disk full: operations not saved", slog.Int("failed", len(b.applied)))
	if a.unsaved == nil {
		a.unsaved = map[string][]byte{}
	}
	for _, c := range b.changes {
		a.unsaved[c.Key] = c.Value
	}
	for _, o := range b.applied {
		delete(a.unsaved, o.key())
		delete(a.providers.waiting, o.key())
		b.failUnsaved(o)
	}
	if len(b.applied) > 0 {
		a.providers.subscribed, b.reserved, b.known, b.disagrees = b.subscribed, a.reserved, a.link.total, true
		a.volumesDeleted(sync) // none will be
	}
	// Without an acknowledgement, a provider repeats the end of an operation to the next agent.
	b.tell = slices.DeleteFunc(b.tell, func(e SendProvider) bool { return e.Event.GetReconcileOperations() == nil })
}

func (b *operating) failUnsaved(o *operation) {
	o.unsaved, o.destroyed = true, nil
	if o.waits() || o.State == uint64(mesos.OperationState_OPERATION_FINISHED) {
		o.State, o.Message = uint64(mesos.OperationState_OPERATION_FAILED), "The agent's disk is full"
		b.setStatus(o)
	}
}

func (t *task) shrink(ti *mesos.TaskInfo, proof []byte) {
	t.info, t.proof = encode(linkv1.Shrunk(ti)), proof
	t.facts, t.secrets = facts{name: t.id, resources: t.facts.resources}, nil
}
