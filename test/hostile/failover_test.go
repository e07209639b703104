//go:build linux

package hostile

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A framework keeps the user of its first subscription, so its description can be longer than any call allows. The next leader must still
// accept it from the agents, or its tasks would count toward no quota.
func TestLongestFrameworkSurvivesFailover(t *testing.T) {
	t.Parallel()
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
