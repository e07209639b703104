//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const movedService = `job "site" {
  count = %d
  task {
    command = "sleep 100000"
  }
}
`

// The test follows docs/manual-shared.md on a cluster that's configured with local files. The service's task must keep running.
func TestMoveToSharedGuide(t *testing.T) {
	t.Parallel()
	c, dir, alice := newPushSite(t), t.TempDir(), cluster.Login{Principal: "alice", Secret: "alices-secret"}
	credentials := cluster.Write(t, c.Dir, "credentials.json", fmt.Sprintf(`{"credentials": [{"principal": "operator", "secret": %q},
		{"principal": "web", "secret": %q}, {"principal": "alice", "secret": %q}]}`, operator.Secret, webTeam.Secret, alice.Secret))
	basic, agent := fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, credentials), c.Agents[0]
	teamBlock := fmt.Sprintf("admins = [\"operator\"]\nteam \"web\" {\nprincipal = \"web\"\nsecret_file = %q\nmembers = [\"alice\"]\nuser = \"nobody\"\n}\n",
		cluster.Write(t, dir, "web-secret", webTeam.Secret))
	jobs := c.NewJobs(teamBlock)
	replaceIn(t, c.master, c.Site.Master, basic)
	replaceIn(t, agent.Config, c.Site.Master, basic)
	c.Start()
	jobs.Start()
	jobs.AwaitLog("msg=subscribed")

	asAlice := []string{"MEZZO_SCHEDULER=" + jobs.Address, "MEZZO_PRINCIPAL=alice", "MEZZO_SECRET_FILE=" + cluster.Write(t, dir, "alice", alice.Secret)}
	scale := func(count int) {
		t.Helper()
		cluster.Write(t, dir, "site.hcl", fmt.Sprintf(movedService, count))
		c.Script(t, dir, "until mezzo job list; do sleep 0.2; done; mezzo job run site.hcl", asAlice...)
	}
	restart := func() {
		t.Helper()
		c.Master.End(syscall.SIGTERM)
		c.Master.Start()
		c.Wait()
		agent.End(syscall.SIGTERM)
		c.Restart(agent)
		jobs.End(syscall.SIGTERM)
		jobs.Start()
	}
	scale(1)
	first := runningTasks(t, c.Cluster, 1)[0]

	blocks := blocksOfMoveGuide(t, c.Dir)
	step := func(n int) string {
		t.Helper()
		return c.Script(t, dir, blocks["sh"][n], append(operatorVariables(t), "MEZZO_SCHEDULER="+jobs.Address)...)
	}
	folder := fmt.Sprintf("policies = %q", c.Site.Policies)
	step(0)
	replaceIn(t, c.master, basic, basic+"\n"+blocks["hcl"][0])
	replaceIn(t, agent.Config, basic, blocks["hcl"][1])
	replaceIn(t, c.master, folder, blocks["hcl"][2]+folder)
	replaceIn(t, agent.Config, folder, blocks["hcl"][2]+folder)
	replaceIn(t, jobs.Config, teamBlock, blocks["hcl"][3]+teamBlock)
	restart()

	step(1)
	cluster.Write(t, dir, "teams.hcl", strings.Replace(blocks["hcl"][4], "dns     = true", "dns = true\nuser = \"nobody\"", 1))
	step(2)
	if got := step(3); !strings.Contains(got, "1 running task: 0 newly denied") {
		t.Errorf("the dry run says\n%s", got)
	}
	step(4)

	replaceIn(t, c.master, basic, "")
	replaceIn(t, c.master, folder, "")
	replaceIn(t, agent.Config, folder, "")
	replaceIn(t, jobs.Config, teamBlock, "")
	c.Script(t, c.Dir, "rm -r credentials.json policies")
	restart()
	step(5)

	scale(2)
	if now := runningTasks(t, c.Cluster, 2); now[0] != first && now[1] != first {
		t.Errorf("task %s is gone; the tasks are %q", first, now)
	}
	mustSay(t, c.MezzoAs(webTeam, "ps"), 1, "secret")
	mustSay(t, c.Mezzo("team", "apply", "--yes", cluster.Write(t, dir, "others.hcl", `admins = ["alice"]`)), 1, "lock you out")
}

// blocksOfMoveGuide returns the guide's code by its language, with dir in place of /etc/mezzo.
func blocksOfMoveGuide(t *testing.T, dir string) map[string][]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs/manual-shared.md"))
	if err != nil {
		t.Fatal(err)
	}
	blocks := map[string][]string{}
	for _, m := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(strings.ReplaceAll(string(page), "/etc/mezzo", dir), -1) {
		blocks[m[1]] = append(blocks[m[1]], m[2])
	}
	return blocks
}

// runningTasks waits until a number of tasks are running, and returns their IDs.
func runningTasks(t *testing.T, c *cluster.Cluster, want int) (ids []string) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprint(want, " running tasks"), func() error {
		var list struct{ Tasks []struct{ ID, State string } }
		err := c.Get("/tasks", &list)
		ids = nil
		for _, task := range list.Tasks {
			if task.State == "TASK_RUNNING" {
				ids = append(ids, task.ID)
			}
		}
		if err != nil || len(ids) != want {
			return fmt.Errorf("got %+v: %w", list, err)
		}
		return nil
	})
	return ids
}

// replaceIn edits a file.
func replaceIn(t *testing.T, path, old, with string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("%s lacks %q: %v", path, old, err)
	}
	cluster.Write(t, filepath.Dir(path), filepath.Base(path), strings.Replace(string(text), old, with, 1))
}
