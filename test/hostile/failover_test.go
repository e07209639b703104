//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// After a failover, one framework takes the memory that the streams of the others had. They can't all come back, but they must leave room for
// the calls that free memory.
func TestFailoverAtTheLimit(t *testing.T) {
	c := start(t, cluster.Site{Master: `max_principal_memory = "16MiB"`})
	lasting := cluster.With(func(i *mesos.FrameworkInfo) { i.FailoverTimeout, i.Checkpoint = new(3600.0), new(true) })
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf), lasting)
	f.Run(cluster.Shell("old", "exec sleep 1000", large))
	comeBack := func(n int) (status int, event string) {
		body := subscribe(fmt.Sprintf(`"id":{"value":"idle-%d"},"failover_timeout":3600,"roles":["mallory"]`, n), `"suppressed_roles":["mallory"]`)
		body = fmt.Sprintf(`{"framework_id":{"value":"idle-%d"},`, n) + body[1:]
		resp, first := begin(t, ask(t, c.Address, cluster.SchedulerPath, body)), make([]byte, 1000) //nolint:bodyclose // it ends with the test
		length, _ := resp.Body.Read(first)
		return resp.StatusCode, string(first[:length])
	}
	const idle = 250
	for n := range idle {
		if _, event := comeBack(n); !strings.Contains(event, "SUBSCRIBED") {
			t.Fatalf("framework %d: %s", n, event)
		}
	}

	c.Master.Kill()
	c.Master.Start()
	c.Wait()
	f.Resubscribe()
	tasks := fillWithTasks(f, "new", masterFull, 6)
	f.Run(cluster.Shell("rest", "exec sleep 1000", func(task *mesos.TaskInfo) { task.Data = make([]byte, 755<<10) }))
	back := 0
	for status, event := comeBack(back); status != http.StatusTooManyRequests; status, event = comeBack(back) {
		if back++; !strings.Contains(event, "SUBSCRIBED") || back == idle {
			t.Fatalf("framework %d of %d: %s", back, idle, event)
		}
	}
	killAll(f, append(tasks, "old"))
	for ; back < idle; back++ {
		cluster.Eventually(t, "the others come back", func() error {
			if _, event := comeBack(back); !strings.Contains(event, "SUBSCRIBED") {
				return fmt.Errorf("framework %d: %s", back, event)
			}
			return nil
		})
	}
}

// A framework keeps the user of its first subscription, so its description can be longer than any call allows. The next leader must still
// accept it from the agents, or its tasks would count toward no quota.
func TestLongestFrameworkSurvivesFailover(t *testing.T) {
	c := start(t, cluster.Site{})
	subscribeWith := func(info *mesos.FrameworkInfo) *cluster.Framework {
		long := new("")
		info.Hostname = long
		f := cluster.NewFramework(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
		f.ID, f.Info = info.GetId(), info
		cluster.Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE)(f)
		for proto.Size(info) < hosttest.MaxFramework {
			*long += strings.Repeat("x", (hosttest.MaxFramework-proto.Size(info)+1)/2)
		}
		f.MustSubscribe()
		return f
	}
	first := subscribeWith(&mesos.FrameworkInfo{Name: new(""), User: new(strings.Repeat("u", 512)), Checkpoint: new(true)})
	f := subscribeWith(&mesos.FrameworkInfo{Id: first.ID, Name: new(""), User: new(""), FailoverTimeout: new(3600.0), Roles: []string{"mallory"}})
	f.Run(cluster.Shell("old", "exec sleep 1000", cluster.User("nobody")))

	c.Master.Kill()
	c.Master.Start()
	c.Wait()
	var state struct {
		Slaves []struct {
			Used struct{ CPUs float64 } `json:"used_resources"`
		}
	}
	if err := c.Get("/slaves", &state); err != nil || state.Slaves[0].Used.CPUs == 0 {
		t.Errorf("the master doesn't count the task: %+v, %v", state, err)
	}
}
