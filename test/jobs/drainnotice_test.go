//go:build linux

package jobs

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/evacuate"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// mover is a framework that takes part in drains. It runs one task.
type mover struct {
	*cluster.Framework

	t     *testing.T
	agent string
	// seen holds the IDs of the inverse offers that the asked method has already returned.
	seen map[string]bool
}

func startMover(t *testing.T, c *cluster.Cluster) *mover {
	f := cluster.Subscribe(t, c, cluster.With(func(info *mesos.FrameworkInfo) {
		info.FailoverTimeout, info.Checkpoint = new(600.0), new(true)
		info.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new(evacuate.Label), Value: new("")}}}
	}))
	f.Run(cluster.Sleeper("task"))
	return &mover{f, t, f.Latest("task").GetAgentId().GetValue(), map[string]bool{}}
}

// asked waits for the next inverse offer.
func (m *mover) asked() *mesos.InverseOffer {
	o := m.AwaitEvent("an inverse offer", func(e *scheduler.Event) bool {
		all := e.GetInverseOffers().GetInverseOffers()
		return len(all) > 0 && !m.seen[all[0].GetId().GetValue()]
	}).GetInverseOffers().GetInverseOffers()[0]
	m.seen[o.GetId().GetValue()] = true
	return o
}

// reportDone reports that nothing is left to move for the drain that caused the inverse offer o.
func (m *mover) reportDone(o *mesos.InverseOffer) {
	text, _ := json.Marshal(map[string]evacuate.Report{m.agent: {Start: lending.Deadline(o)}})
	m.Info.Id, m.Info.Labels.Labels[0].Value = o.GetFrameworkId(), new(string(text))
	err := m.Send(&scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: m.Info}})
	if answer, ok := errors.AsType[*cluster.RefusalError](err); !ok || answer.Status != http.StatusOK { // other calls get 202
		m.t.Fatalf("report the progress: %v", err)
	}
}

func TestDrainNoticeSurvivesAFailover(t *testing.T) {
	t.Parallel()
	c, masters := cluster.StartThreeMasters(t, cluster.Site{NoIsolator: true})
	m := startMover(t, c)
	term := cluster.InTerminal(t, c.Cmd(t, "agent", "drain", m.agent, "--move-timeout", "1h", "--master", strings.Join(masters, ",")))
	first := m.asked()
	left := time.Duration(first.GetUnavailability().GetDuration().GetNanoseconds())
	if lending.CauseOf(first) != lending.Drain || left.Round(10*time.Minute) != time.Hour {
		t.Fatalf("the notice is %v", first)
	}
	says(t, c.Mezzo("maintenance"), 0, "No maintenance is planned")

	dead := c.Address
	c.SignalMaster(dead, syscall.SIGKILL)
	cluster.Eventually(t, "a new leader", func() error {
		for _, address := range masters {
			if metrics := map[string]float64{}; address != dead && cluster.GetJSON(address, "/metrics/snapshot", &metrics) == nil && metrics["master/elected"] == 1 {
				c.Address = address
				return nil
			}
		}
		return errors.New("none is elected")
	})
	m.Resubscribe()
	// If the notice had been lost, the drain command would send it again with a different deadline. So check that the deadline is the same.
	second := m.asked()
	if lending.CauseOf(second) != lending.Drain || !lending.Deadline(second).Equal(lending.Deadline(first)) ||
		second.GetUnavailability().GetDuration().GetNanoseconds() >= int64(left) {
		t.Fatalf("the notice was %v, and is now %v", first, second)
	}
	m.reportDone(second)
	term.Expect("is drained")
	term.Exits(0)
}

func TestDrainNoticeEnds(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	m := startMover(t, c)
	post := func(path string, want int) {
		t.Helper()
		if r := cluster.Ask(t, http.MethodPost, c.Address, path, "", nil); r.Status != want {
			t.Fatalf("%s: got %v, want %d", path, r, want)
		}
	}
	rescinded := func(o *mesos.InverseOffer) {
		t.Helper()
		m.AwaitEvent("the end of the notice", func(e *scheduler.Event) bool {
			return e.GetRescindInverseOffer().GetInverseOfferId().GetValue() == o.GetId().GetValue()
		})
	}
	announce := "/drain/announce?agent=" + m.agent + "&timeout="
	for _, bad := range []string{announce, announce + "-1s", announce + "soon", "/drain/announce?agent=nobody&timeout=1s", "/drain/withdraw?agent=nobody"} {
		post(bad, http.StatusBadRequest)
	}

	term := cluster.InTerminal(t, c.Cmd(t, "agent", "drain", "agent0"))
	o := m.asked()
	term.Expect("waiting for")
	term.Type("\x03")
	term.Exits(130)
	rescinded(o)

	post(announce+"0s", http.StatusOK)
	o = m.asked()
	says(t, c.Mezzo("agent", "reactivate", "agent0"), 0)
	rescinded(o)
	if s := m.Latest("task"); s.GetState() != mesos.TaskState_TASK_RUNNING {
		t.Errorf("a notice has ended the task: %v", s)
	}

	says(t, c.Mezzo("agent", "drain", "agent0", "--now"), 0, "is drained")
	post(announce+"1m", http.StatusBadRequest)
}
