//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// Batch jobs without retries survive the loss of their GPUs, with or without a sidecar. The tasks sleep if they get a GPU
// that is about to fail, and succeed on any other GPU.
func TestJobsSurviveLostGPUs(t *testing.T) {
	t.Parallel()
	all := []nvml.GPU{{UUID: "GPU-bad0"}, {UUID: "GPU-bad1", Minor: 1}, {UUID: "GPU-good", Minor: 2}}
	site, d := withGPUs(t, all...)
	jobs := cluster.Start(t, site).StartJobs()
	const sidecar = `, "containers": [{"name": "side", "lifecycle": "sidecar", "task": {"command": "exec sleep 1000"}}]`
	for name, more := range map[string]string{"plain": "", "helped": sidecar} {
		task := `"command": "case $NVIDIA_VISIBLE_DEVICES in GPU-bad?) exec sleep 1000;; esac", "gpus": 1` + more
		body := fmt.Appendf(nil, `{"jobs": [{"name": %q, "type": "batch", "task": {%s}}]}`, name, task)
		if r := cluster.Ask(t, http.MethodPost, jobs.Address, "/v1/jobs", "application/json", body); r.Status != http.StatusOK {
			t.Fatal(r)
		}
		awaitJob(t, jobs.Address, name, `"TASK_RUNNING"`)
	}
	all[0].Condition, all[1].Condition = "lost", "reset"
	d.Set(all...)
	for _, name := range []string{"plain", "helped"} {
		awaitJob(t, jobs.Address, name, "GPU has failed: GPU-bad")
	}
	for _, name := range []string{"plain", "helped"} {
		awaitJob(t, jobs.Address, name, `"succeeded":1`)
	}
}

// awaitJob waits until a job's JSON status contains want. The timeout is doubled, because after a GPU fails, the
// scheduler avoids the test's only agent for 30 seconds.
func awaitJob(t *testing.T, address, name, want string) {
	t.Helper()
	cluster.Within(t, 2*cluster.Timeout, name+" has "+want, func() error {
		if body := cluster.Ask(t, http.MethodGet, address, "/v1/jobs/"+name, "", nil).Body; !strings.Contains(body, want) {
			return errNotYet(body)
		}
		return nil
	})
}
