//go:build linux

package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestNewAgentIsUnhealthyWithoutMaster(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{})
	t.Cleanup(c.Stop)
	a := c.Agents[0]
	a.Start()
	cluster.Eventually(t, "the agent says that it has no master", func() error {
		err := healthy(a.Address)
		if err == nil {
			t.Fatal("the agent is healthy, but has never had a master")
		}
		if strings.Contains(err.Error(), "no master since") {
			return nil
		}
		return err
	})
	c.Master.Start()
	mustBeHealthy(t, a, http.StatusOK, "")
}
