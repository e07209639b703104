//go:build linux

package jobs

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An array job and a job update succeed even though one agent's disk is full. Operators can see why that agent gets no
// work, until its disk has free space again.
func TestJobsBesideFullAgent(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2, NoAuthorizer: true})
	full := c.Agents[1]
	must(t, os.Mkdir(full.WorkDir(), 0o755))
	must(t, syscall.Mount("none", full.WorkDir(), "tmpfs", 0, "size=64m,mode=755"))
	t.Cleanup(func() {
		must(t, syscall.Unmount(full.WorkDir(), 0))
		c.CheckNothingLeft(full)
	})
	t.Cleanup(c.End)
	c.Master.Start()
	c.Agents[0].Start()
	full.Start()
	c.Wait()
	u := newUser(t, leader.Login{}, c.StartJobs())
	service := func(constraint string, version int) string {
		return fmt.Sprintf(`%s;  task { command = "exec sleep 100%d" };  %s`, constraint, version, quick)
	}
	says(t, u.run("web", service(`constraint "hostname" { is = "agent0" }`, 1)), 0)

	filler := filepath.Join(full.WorkDir(), "filler")
	if err := os.WriteFile(filler, make([]byte, 64<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	reason := "refuses new tasks: work_dir " + full.WorkDir() + " has less than 16 MiB free"
	awaitReport := func() {
		t.Helper()
		cluster.Eventually(t, "mezzo status names the agent", func() error {
			if r := c.Mezzo("status"); r.Status != 1 || !strings.Contains(r.Stdout, "on agent1: the agent "+reason) {
				return errors.New(r.String())
			}
			return nil
		})
	}
	awaitReport()
	says(t, c.Mezzo("agents"), 0, "refusing", "agent1 "+reason)
	metrics := cluster.Ask(t, http.MethodGet, full.Address, "/metrics", "", nil)
	if !strings.Contains(metrics.Body, `mezzo_agent_refusing{cause="disk_full"} 1`) {
		t.Errorf("the agent's metrics don't show the refusal: %s", metrics.Body)
	}
	says(t, u.run("sum", `type = "batch";  count = 12;  max_parallel = 3;  restart { retries = 0 };  task { command = "true" }`), 0, "succeeded")

	c.Master.Kill()
	c.Master.Start()
	awaitReport()
	says(t, u.run("web", service("", 2)), 0)
	if s := u.servesOn("web", 1, "agent0"); s.LastFailure != nil {
		t.Errorf("an instance has failed: %+v", s.LastFailure)
	}

	says(t, u.run("pinned", service(`constraint "hostname" { is = "agent1" }`, 1), "--detach"), 0)
	must(t, os.Remove(filler))
	if s := u.servesOn("pinned", 1, "agent1"); s.LastFailure != nil {
		t.Errorf("an instance has failed: %+v", s.LastFailure)
	}
	says(t, c.Mezzo("status"), 0)
}
