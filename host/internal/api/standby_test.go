package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// standbyMaster is a master that isn't the leader.
type standbyMaster struct{ change.Master }

func (standbyMaster) State() *master.State { return nil }

func TestStandbyMetricNames(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{change: func(c *api.MasterConfig) { c.Master = standbyMaster{c.Master} }})
	_, body := c.do(t, "GET", "/metrics/snapshot", "")
	var got map[string]float64
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	for name := range shapes(t)["metrics_master"].(map[string]any) {
		if _, ok := got[name]; !ok && !strings.HasPrefix(name, "registrar/") { // registrar/ metrics come from the registry, so skip them
			t.Errorf("%s is missing", name)
		}
	}
	if _, text := c.do(t, "GET", "/metrics", ""); got["master/uptime_secs"] == 0 || strings.Contains(text, "mezzo_master_tasks_running") {
		t.Errorf("the uptime is %g, and Prometheus gets %s", got["master/uptime_secs"], text)
	}
}
