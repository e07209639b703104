//go:build linux

package jobs

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// poll repeats a GET until its answer matches.
func (d deployer) poll(target, want string, header ...string) {
	d.t.Helper()
	cluster.Within(d.t, 2*cluster.Timeout, target+" has "+want, func() error {
		r := cluster.Ask(d.t, http.MethodGet, d.address, target, "", nil, header...)
		if !regexp.MustCompile("(?s)" + want).MatchString(r.Body) {
			time.Sleep(80 * time.Millisecond)
			return fmt.Errorf("got %.3000s", r.Body)
		}
		return nil
	})
}

type residentTask struct {
	ID, Host, State string
	LocalVolumes    []struct{ PersistenceID string }
}

// settled waits until all deployments have ended and the app has the given number of running tasks. It returns the app's tasks.
func (d deployer) settled(app string, running int, header ...string) []residentTask {
	d.t.Helper()
	d.poll("/v2/deployments", `^\[\]`, header...)
	d.poll("/v2/apps/"+app, fmt.Sprintf(`"tasksRunning":%d,`, running), header...)
	var answer struct{ Tasks []residentTask }
	must(d.t, json.Unmarshal(d.ask("GET /v2/apps/"+app+"/tasks", "", "200 ", header...), &answer))
	return answer.Tasks
}

// volumesHave waits until the "log" files in the persistent volumes have the wanted contents, in any order.
func volumesHave(t *testing.T, c *cluster.Cluster, want ...string) {
	t.Helper()
	cluster.Within(t, 2*cluster.Timeout, "the volumes' contents", func() error {
		var got []string
		for _, a := range c.Agents {
			_ = filepath.WalkDir(a.Dir, func(path string, entry fs.DirEntry, err error) error {
				if err == nil && entry.Name() == "log" && strings.Contains(path, "/volumes/roles/") {
					data, _ := os.ReadFile(path)
					got = append(got, strings.Join(strings.Fields(string(data)), " "))
				}
				return nil
			})
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			time.Sleep(80 * time.Millisecond)
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func TestPersistentVolumesOfApps(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	s := c.StartJobs()
	d, master := deployer{t: t, address: s.Address}, deployer{t: t, address: c.Address}
	const volumes = `"container": {"volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": %d}},
		{"containerPath": "/mnt", "hostPath": "data", "mode": "RW"}]}`
	const app = `{"id": "db", "cmd": "echo $MEZZO_INDEX$V >>/mnt/log; test -s data/log && exec sleep 1000", "env": {"V": "a"}, "cpus": 0.5, "mem": 32,
		"instances": 3, "residency": {"taskLostBehavior": "WAIT_FOREVER"}, ` + volumes + `}`
	d.ask("POST /v2/apps", fmt.Sprintf(app, 20), `201 .*"minimumHealthCapacity":0.5.*"unreachableStrategy":"disabled"`)
	first := d.settled("db", 3)
	volumesHave(t, c, "0a", "1a", "2a")
	master.poll("/slaves", `"value":20(\.0)?}.*`+regexp.QuoteMeta(first[0].LocalVolumes[0].PersistenceID))
	d.ask("PUT /v2/apps/db?dryRun=true", "{"+fmt.Sprintf(volumes, 30)+"}", "422 .*can't be added, changed or removed")
	d.ask("PUT /v2/apps/db", "{"+fmt.Sprintf(volumes, 30)+"}", "422 .*can't be added, changed or removed")

	d.ask("PUT /v2/apps/db", `{"env": {"V": "b"}, "cpus": 0.25, "mem": 64}`, "200 ")
	d.settled("db", 3)
	volumesHave(t, c, "0a 0b", "1a 1b", "2a 2b")

	d.ask("PUT /v2/apps/db", `{"instances": 1}`, "200 ")
	d.settled("db", 1)
	s.Kill()
	s.Start()
	u := newUser(t, leader.Login{}, s)
	cluster.Eventually(t, "the scheduler takes changes", func() error {
		if r := u.mezzo("job", "scale", "db", "1"); r.Status != 0 {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	d.poll("/v2/apps/db/tasks", "TASK_RUNNING.*TASK_KILLED.*localVolumes.*TASK_KILLED")
	tasks := d.settled("db", 1)
	d.ask("DELETE /v2/apps/db/tasks/"+tasks[2].ID+"?wipe=true&scale=true", "", "400 ")
	d.ask("DELETE /v2/apps/db/tasks/"+tasks[2].ID+"?wipe=true", "", "200 ")
	volumesHave(t, c, "0a 0b", "1a 1b")

	// Other apps can't take the CPUs of the instance that is suspended.
	d.ask("POST /v2/apps", fmt.Sprintf(`{"id": "big", "cmd": "sleep 1000", "cpus": 4, "constraints": [["hostname", "IS", %q]]}`, tasks[1].Host), "201 ")
	d.poll("/v2/queue", "4 cpus")
	d.ask("DELETE /v2/apps/big?force=true", "", "200 ")

	d.ask("PUT /v2/apps/db", `{"instances": 3}`, "200 ")
	d.settled("db", 3)
	volumesHave(t, c, "0a 0b", "1a 1b 1b", "2b")
	d.ask("DELETE /v2/apps/db/tasks/"+tasks[0].ID, "", "200 ")
	volumesHave(t, c, "0a 0b 0b", "1a 1b 1b", "2b")
	d.ask("DELETE /v2/apps/db/tasks?wipe=true", "", "200 ")
	volumesHave(t, c, "0b", "1b", "2b")

	d.ask("DELETE /v2/apps/db", "", "200 ")
	s.Kill()
	s.Start()
	volumesHave(t, c)
	master.poll("/slaves", `"reserved_resources":\{\}.*"reserved_resources":\{\}`)
}

func TestAcceptedResourceRoles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := newCluster(t, cluster.Site{
		Agents: 2, Operator: cluster.Login{Principal: "operator", Secret: "secret"},
		Master: fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, cluster.Write(t, dir, "credentials",
			`{"credentials": [{"principal": "operator", "secret": "secret"}, {"principal": "web", "secret": "secret"}]}`)),
	})
	policy := func(roles string) {
		cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {"web": {"roles": [`+roles+`], "users": ["nobody"]}}}`)
	}
	policy(`"web", "public"`)
	c.Start()
	says(t, c.Mezzo("reserve", "agent1", "cpus:1;mem:256", "--role", "public"), 0)
	s := c.NewJobs(fmt.Sprintf("team \"web\" {\nrole = \"web\"\nprincipal = \"web\"\nsecret_file = %q\n}", cluster.Write(t, dir, "web", "secret")))
	s.Start()
	s.AwaitLog("msg=subscribed")
	d, login := deployer{t: t, address: s.Address}, []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("web:secret"))}
	const app = `{"id": %q, "cmd": "exec sleep 1000", "cpus": 0.4, "mem": 32, "portDefinitions": [], %s}`
	for _, request := range []string{"POST /v2/apps", "POST /v2/apps?dryRun=true"} {
		d.ask(request, fmt.Sprintf(app, "x", `"acceptedResourceRoles": ["other"]`), "422 .*don't give the team the role", login...)
		d.ask(request, fmt.Sprintf(app, "x", `"container": {"volumes": [{"containerPath": "d", "persistent": {"size": 1}}]}`), "422 .*may not reserve", login...)
	}
	d.ask("POST /v2/apps", fmt.Sprintf(app, "edge", `"acceptedResourceRoles": ["public"], "instances": 2, "killSelection": "OLDEST_FIRST"`), "201 ", login...)
	d.expect("tasks", d.settled("edge", 2, login...), `\[\{\S+ agent1 .*\{\S+ agent1 .*`)
	d.ask("PUT /v2/apps/edge", `{"instances": 3}`, "200 ", login...)
	d.poll("/v2/queue", "1 without 0.4 cpus free, 1 without 0.4 cpus reserved for the role public", login...)
	d.ask("PUT /v2/apps/edge?force=true", `{"instances": 2}`, "200 ", login...)

	tasks := d.settled("edge", 2, login...)
	d.ask("DELETE /v2/apps/edge/tasks/"+tasks[1].ID, "", "200 ", login...)
	d.poll("/v2/apps/edge/tasks", "TASK_RUNNING.*TASK_RUNNING", login...)
	d.ask("PUT /v2/apps/edge", `{"instances": 1}`, "200 ", login...)
	if left := d.settled("edge", 1, login...); left[0].ID == tasks[0].ID {
		t.Fatalf("the oldest task is left: %v", left)
	}

	// The team's other apps still start after it has lost the role.
	policy(`"web"`)
	c.Master.Kill()
	c.Master.Start()
	c.Wait()
	cluster.Eventually(t, "the scheduler takes an app", func() error {
		r := cluster.Ask(t, http.MethodPut, s.Address, "/v2/apps/any", "application/json", fmt.Appendf(nil, app, "any", `"acceptedResourceRoles": ["*", "other"]`), login...)
		if r.Status/100 != 2 {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	})
	d.settled("any", 1, login...)
}
