//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// awaitOutput repeats a command until its output contains all the given texts, and returns its result.
func awaitOutput(t *testing.T, run func() cluster.Result, texts ...string) (r cluster.Result) {
	t.Helper()
	cluster.Eventually(t, "the expected output", func() error {
		r = run()
		for _, text := range texts {
			if r.Status != 0 || !strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), text) {
				return fmt.Errorf("it lacks %q: %s", text, r)
			}
		}
		return nil
	})
	return r
}

func TestQueueAcrossTeams(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply("admins = [\"operator\"]\nteam \"shop\" { members = [\"alice\"] }\nteam \"lab\" { members = [\"bob\"] }", "--yes"), 0)
	run := func(who, name, body string) {
		t.Helper()
		text := fmt.Sprintf("job %q {\n%s\n}", name, strings.ReplaceAll(body, ";  ", "\n"))
		says(t, s.as(who, "job", "run", "--detach", cluster.Write(t, t.TempDir(), "job.hcl", text)), 0)
	}
	queue := func(who string, args ...string) func() cluster.Result {
		return func() cluster.Result { return s.as(who, append([]string{"queue"}, args...)...) }
	}
	const large = `task {;  command = "exec sleep 1000";  cpus = 3;  mem = 64;  }`
	awaitOutput(t, queue("operator"), "Nothing that you may see waits")
	run("alice", "first", `type = "batch";  restart { timeout = "2h" };  `+large)
	awaitOutput(t, func() cluster.Result { return s.as("alice", "ps") }, "first")
	run("alice", "second", `type = "batch";  `+large)
	run("bob", "discovery", large)

	awaitOutput(t, queue("operator"), "lab - discovery 0 1 x cpus:3;mem:64", "shop 1 second 0 1 x cpus:3;mem:64", "in 2h0m")
	awaitOutput(t, queue("operator"), "lab jobs-lab cpus:3;mem:64")
	for who, hidden := range map[string][]string{"alice": {"discovery", "lab"}, "bob": {"second", "shop"}, "vera": {"discovery", "lab", "second", "shop"}} {
		for _, format := range []string{"table", "json"} {
			out := says(t, queue(who, "-o", format)(), 0)
			for _, word := range hidden {
				if strings.Contains(strings.ReplaceAll(out, "available", ""), word) {
					t.Errorf("%s sees %q:\n%s", who, word, out)
				}
			}
		}
	}
	awaitOutput(t, queue("bob"), "lab - discovery")

	var report struct{ Jobs []api.QueuedJob }
	must(t, json.Unmarshal([]byte(queue("operator", "--team", "shop", "-o", "json")().Stdout), &report))
	if j := report.Jobs; len(j) != 1 || j[0].Name != "second" || j[0].Waiting == "" || time.Until(j[0].Start).Round(time.Hour) != 2*time.Hour {
		t.Errorf("the jobs of shop are %+v", j)
	}
}

func TestQueueWithoutAScheduler(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	f := cluster.Subscribe(t, c, cluster.With(func(info *mesos.FrameworkInfo) { info.Name = new("simulation") }))
	request := func(all ...*mesos.Request) {
		f.MustSend(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: all}})
	}
	nobody := "--scheduler=" + cluster.FreeAddress(t)
	queue := func() cluster.Result { return c.Mezzo("queue", nobody) }

	request(&mesos.Request{Resources: []*mesos.Resource{cluster.Scalar("cpus", 64)}})
	says(t, awaitOutput(t, queue, "simulation cpus:64 -"), 0, "jobs aren't listed: no job scheduler answers")
	request()
	awaitOutput(t, queue, "Nothing that you may see waits")
	says(t, c.Mezzo("queue", "extra"), 2, "wrong number of arguments")
}
