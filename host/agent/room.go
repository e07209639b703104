package agent

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// roomChanged notes whether there's disk space for new tasks. Running tasks continue in either case.
func (a *Agent) roomChanged(lacking string) {
	switch {
	case lacking == a.lacking:
		return
	case lacking == "":
		a.log(slog.LevelInfo, "disk space available again; accepting tasks")
	case a.lacking == "":
		a.log(slog.LevelError, "too little disk space; refusing new tasks", slog.String("reason", lacking))
	}
	a.lacking = lacking
}

// refuseForRoom refuses a task because disk space or memory is lacking. It keeps little more than the task's id, because there
// might be no room for a large task, or for many.
func (a *Agent) refuseForRoom(t *task, ti *mesos.TaskInfo, proof []byte, lacking string) {
	t.shrink(ti, proof)
	t.executor.labels = nil
	size := sizeOf(t.info)
	a.charge(t.framework(), size-t.size)
	t.size = size
	a.refuse(t, noRoom(lacking))
}

func noRoom(lacking string) *mesos.TaskStatus {
	return launchFailed("the agent refuses new tasks: " + lacking)
}

func (t *task) shrink(ti *mesos.TaskInfo, proof []byte) {
	t.info, t.proof = encode(linkv1.Shrunk(ti)), proof
	t.facts, t.secrets = facts{name: t.id, resources: t.facts.resources}, nil
}
