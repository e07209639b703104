//go:build linux

package frameworks

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestClientsRepeatTheirRequestsToANewMaster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	masters, err := (&leader.Login{Masters: []string{c.Address}}).Client()
	must(t, err)
	info := framework.Info("waiter", "go")
	info.FailoverTimeout = new(600.0)
	f := framework.New(masters, framework.Config{Info: info})
	f.Request(&mesos.Request{Resources: []*mesos.Resource{framework.Scalar("cpus", 100)}})
	running.Go(func() { _ = f.Run(ctx, framework.Handlers{}) }) // it ends with ctx

	script := exec.CommandContext(ctx, "python3", "-B", "testdata/request.py")
	script.Env, script.Stderr = append(os.Environ(), "PYTHONPATH=../../sdk/python", "MEZZO_MASTER="+c.Address), t.Output()
	must(t, script.Start())
	running.Go(func() { _ = script.Wait() }) // it's killed with ctx

	bothWait := func() error {
		var shares client.Shares
		err, n := c.Get("/shares", &shares), 0
		for _, s := range shares.Roles {
			if len(s.Waiters) == 1 && s.Waiters[0].Wants["cpus"] == 100 {
				n++
			}
		}
		if n != 2 {
			return fmt.Errorf("got %+v and error %v", shares, err)
		}
		return nil
	}
	cluster.Eventually(t, "both wait", bothWait)
	c.Master.Kill()
	c.Master.Start()
	cluster.Eventually(t, "both wait again", bothWait)
}
