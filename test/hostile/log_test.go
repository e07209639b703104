//go:build linux

package hostile

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Calls that the master drops don't fill its log, but auditors still see each KILL, and other tenants their own mistakes.
func TestDroppedCallsInTheLog(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	began := time.Now()
	for who, times := range map[cluster.Login]int{mallory: 200, shop: 1} {
		f := cluster.Subscribe(t, c, as(who))
		f.Run(cluster.Sleeper(who.Principal))
		s := f.Await(who.Principal, mesos.TaskState_TASK_RUNNING)
		f.StepAside()
		for range times {
			f.MustSend(&scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{
				TaskId: s.GetTaskId(), AgentId: &mesos.AgentID{Value: proto.String("wrong")},
			}})
			f.MustSend(&scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE.Enum(), Acknowledge: &scheduler.Call_Acknowledge{
				TaskId: s.GetTaskId(), AgentId: s.GetAgentId(), Uuid: make([]byte, 16),
			}})
		}
	}
	log := c.Master.Output()
	if n, most := strings.Count(log, "task=mallory"), 100*(1+int(time.Since(began).Minutes())); n > most {
		t.Errorf("%d of mallory's dropped calls were logged; the limit is %d", n, most)
	}
	if !strings.Contains(log, "task=shop agent=wrong") {
		t.Error("the log lacks the other tenant's dropped KILL")
	}
	if n := strings.Count(log, "action=KILL"); n != 201 {
		t.Errorf("%d of 201 KILL calls were audited", n)
	}
}
