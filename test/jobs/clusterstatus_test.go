//go:build linux

package jobs

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// awaitClusterStatus waits until the output of `mezzo status` matches a pattern.
func awaitClusterStatus(t *testing.T, c *cluster.Cluster, pattern string) {
	t.Helper()
	cluster.Eventually(t, "mezzo status says "+pattern, func() error {
		if r := c.Mezzo("status"); !regexp.MustCompile("(?s)" + pattern).MatchString(r.Stdout) {
			return errors.New(r.String())
		}
		return nil
	})
}

// listScheduler tells the masters where the job scheduler is, as `mezzo cluster init` does.
func listScheduler(t *testing.T, c *cluster.Cluster, s *cluster.Jobs) {
	t.Helper()
	list := fmt.Appendf(nil, `{"schedulers": [{"raft": "127.0.0.1:1", "api": %q}]}`, s.Address)
	body, err := json.Marshal(replica.WriteRequest{Changes: []document.Change{{Key: replica.Schedulers, Audience: document.Masters, Data: list}}})
	must(t, err)
	if r := cluster.Ask(t, http.MethodPost, c.Address, replica.Path, "application/json", body); r.Status != http.StatusOK {
		t.Fatal(r)
	}
}

func TestStatusNamesDrainedAgents(t *testing.T) {
	t.Parallel()
	c, s, u := onFirstAgent(t, cluster.Site{}, func(u *user) {
		says(t, u.run("pinned", `constraint "hostname" { is = "agent0" };  `+page("echo hi", "")+quick), 0)
	})
	listScheduler(t, c, s)
	says(t, c.Mezzo("agent", "deactivate", "agent0"), 0)
	says(t, c.Mezzo("status"), 0, "on agent0: the agent is deactivated")

	says(t, c.Mezzo("agent", "drain", "agent0", "--now"), 0)
	awaitClusterStatus(t, c, `Healthy: +no\nProblem: +services are down: pinned of team default .*Warning: +on agent0: the agent is drained`)
	says(t, u.mezzo("job", "stop", "pinned"), 0)
	awaitClusterStatus(t, c, `Healthy: +yes.*Warning: +on agent0: the agent is drained`)
}

// The scheduler needs a moment to learn of a new agent, and status must not say "healthy" meanwhile.
func TestStatusMissesTheFrontDoorOfANewAgent(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{NoIsolator: true, Agent: `attributes = { "mezzo.network.cluster" = "true" }`})
	t.Cleanup(c.Stop)
	c.Master.Start()
	s := c.StartJobs()
	listScheduler(t, c, s)
	says(t, newUser(t, leader.Login{}, s).run("door", `type = "system";  `+frontDoorTask), 0)

	c.Agents[0].Start()
	c.Wait()
	says(t, c.Mezzo("status"), 1, "services are down: door of team default (0 of 1 ready)")
}

func TestStatusNamesMissingAgents(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2, Master: `agent_reregister_timeout = "15s"`})
	c.Start()
	sick := c.Agents[1]
	failOver := func() {
		c.Master.Kill()
		c.Master.Start()
	}

	sick.Signal(syscall.SIGSTOP)
	began, limit := time.Now(), cluster.Stretch(t)
	frozen := c.Mezzo("status")
	took := time.Since(began)
	sick.Signal(syscall.SIGCONT)
	says(t, frozen, 1, "on agent1: the agent doesn't answer")
	if took > limit(8*time.Second) {
		t.Errorf("mezzo status took %s", took)
	}
	awaitClusterStatus(t, c, `Healthy: +yes`)

	sick.Kill()
	awaitClusterStatus(t, c, `Healthy: +no\nProblem: +on agent1: the agent is disconnected[^\n]*\n(Warning|Leader)`)
	failOver()
	awaitClusterStatus(t, c, `Healthy: +no\nProblem: +on agent1: the agent hasn't come back`)
	awaitClusterStatus(t, c, `Healthy: +no\nProblem: +on agent1: the agent is unreachable`)
	failOver()
	awaitClusterStatus(t, c, `Healthy: +no\nProblem: +on agent1: the agent is unreachable`)
	says(t, c.Mezzo("status", "-o", "json"), 1, `"hostname": "agent1"`, `"state": "unreachable"`)

	says(t, c.Mezzo("agent", "gone", "agent1"), 0)
	awaitClusterStatus(t, c, `Healthy: +yes`)
}

// A machine is reinstalled with the same host name, while the masters are still waiting for its old agent to return.
func TestGoneSparesAnAgentWithTheSameHostName(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2, Master: `agent_reregister_timeout = "15s"`})
	c.Start()
	reinstalled := c.Agents[1]
	c.Master.Kill()
	reinstalled.End(syscall.SIGTERM)
	c.Master.Start()
	awaitClusterStatus(t, c, `on agent1: the agent is unreachable`)
	must(t, os.RemoveAll(reinstalled.WorkDir()))
	reinstalled.Start()
	awaitClusterStatus(t, c, `Agents: +2 active`)
	says(t, c.Mezzo("agent", "gone", "agent1"), 1, `two agents have the host name "agent1"`)
}
