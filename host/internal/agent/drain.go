package agent

import (
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Drain is an operator's order to end all tasks. It isn't saved, because the master repeats it. A Drain never changes.
type Drain struct {
	Config  *mesos.DrainConfig
	Started time.Time
}

// drainer is who kills tasks during a drain.
const drainer = "a drain of the agent"

// drainAll kills all tasks. Executors follow when their tasks have ended; see settle.
func (a *Agent) drainAll(m *linkv1.Drain) {
	config := &mesos.DrainConfig{}
	if len(m.GetConfig()) == 0 || proto.Unmarshal(m.GetConfig(), config) != nil {
		a.drain = nil
		return
	}
	a.drain = &Drain{Config: config, Started: time.Unix(0, m.GetStarted())}
	most := time.Duration(config.GetMaxGracePeriod().GetNanoseconds())
	a.log(slog.LevelInfo, "draining the agent", slog.Duration("max_grace_period", most))
	a.eachTask(func(t *task) {
		if terminal(t.state) {
			return
		}
		grace := &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(min(a.killGrace(t, nil), most)))}
		a.killTask(&linkv1.KillTask{
			FrameworkId: t.framework().id, TaskId: t.id, KilledBy: drainer, KillPolicy: encode(&mesos.KillPolicy{GracePeriod: grace}),
		})
	})
	a.eachExecutor(a.unsettle)
}

// drainedLaunch returns the status of a task that arrives during a drain. Its launch was still waiting for its principal's turn.
func drainedLaunch() *mesos.TaskStatus {
	k := kill{by: drainer}
	return agentStatus(mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_AGENT_DRAINING, k.text("Killed before the task was launched"))
}

// explainDrain changes a status about a kill so that the framework can tell that a drain is the reason.
func (a *Agent) explainDrain(t *task, status *mesos.TaskStatus) {
	killed := status.GetState() == mesos.TaskState_TASK_KILLED
	drained := a.drain != nil || t.kill != nil && t.kill.by == drainer // the agent may have restarted
	if !drained || !killed && status.GetState() != mesos.TaskState_TASK_KILLING {
		return
	}
	status.Reason = mesos.TaskStatus_REASON_AGENT_DRAINING.Enum()
	if killed && a.drain != nil && a.drain.Config.GetMarkGone() && t.framework().partitionAware {
		status.State = mesos.TaskState_TASK_GONE_BY_OPERATOR.Enum()
	}
}
