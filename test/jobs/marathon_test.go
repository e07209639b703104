//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	marathon "github.com/gambol99/go-marathon"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// deployer uses Marathon's API through an unmodified client.
type deployer struct {
	marathon.Marathon
	t       *testing.T
	address string
}

// ok returns the result of a call that must succeed, as in ok(call())(t).
func ok[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		must(t, err)
		return value
	}
}

func (d deployer) expect(what string, got any, want string) {
	d.t.Helper()
	if !regexp.MustCompile("^(?s:" + want + ")$").MatchString(fmt.Sprint(got)) {
		d.t.Fatalf("%s: got %.3000v, want %s", what, fmt.Sprint(got), want)
	}
}

// ask sends a request like "GET /v2/info", and expects a status and a body.
func (d deployer) ask(request, body, want string, header ...string) []byte {
	d.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	r := cluster.Ask(d.t, method, d.address, target, "application/json", []byte(body), header...)
	d.expect(fmt.Sprintf("%s %.200s", request, body), fmt.Sprintf("%d %s", r.Status, r.Body), want+".*")
	return []byte(r.Body)
}

func (d deployer) await(id *marathon.DeploymentID, err error) string {
	d.t.Helper()
	must(d.t, err)
	must(d.t, d.WaitOnDeployment(id.DeploymentID, 2*cluster.Timeout))
	return id.DeploymentID
}

func (d deployer) create(app *marathon.Application) string {
	d.t.Helper()
	return d.await(ok(d.CreateApplication(app))(d.t).DeploymentIDs()[0], nil)
}

func (d deployer) tasks(app string) (ids []string) {
	for _, task := range ok(d.Tasks(app))(d.t).Tasks {
		ids = append(ids, task.ID)
	}
	return ids
}

func sleeperApp(id string) *marathon.Application {
	return (&marathon.Application{ID: id}).Command("exec sleep 1000").CPU(0.1).Memory(32).EmptyPortDefinitions()
}

func TestMarathon(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	s := c.StartJobs()
	connect := func(t *testing.T) deployer {
		config := marathon.NewDefaultConfig()
		config.URL, config.EventsTransport, config.PollingWaitTime = "http://"+s.Address, marathon.EventsTransportSSE, 100*time.Millisecond
		config.HTTPClient, config.HTTPSSEClient = &http.Client{Timeout: cluster.Timeout}, &http.Client{}
		return deployer{ok(marathon.NewClient(config))(t), t, s.Address}
	}
	var parts sync.WaitGroup
	for name, part := range map[string]func(deployer){
		"app": deployer.appLife, "checks": deployer.checks, "stuck": deployer.stuck, "groups": deployer.groups, "refusals": deployer.refusals,
		"tutorial": func(d deployer) {
			c.FollowTutorial(d.t, "marathon.md", []string{"Deploy an app", "Update it and go back"}, "MARATHON=http://"+s.Address, "no_proxy=*")
		},
	} {
		parts.Go(func() { t.Run(name, func(t *testing.T) { part(connect(t)) }) })
	}
	parts.Wait()

	d := connect(t)
	d.expect("leader", ok(d.Leader())(t), s.Address)
	d.expect("framework", ok(d.Info())(t).FrameworkID, ".+-0000")
	ok(d.Ping())(t)
	says(t, newUser(t, leader.Login{}, s).run("native", `count = 0;  task { command = "true" }`), 0)
	d.ask("PUT /v2/apps/native", `{"cmd": "true"}`, "409 .*not an app")
	exported := d.ask("GET /v2/groups", "", "200 .*/site/db/main")
	s.Kill()
	s.Start()
	cluster.Eventually(t, "the scheduler is back", func() error { return cluster.GetJSON(s.Address, "/v2/info", new(any)) })
	d.ask("PUT /v2/groups?dryRun=true", string(exported), `200 {"steps":\[{"actions":\[\]`)
}

// listen subscribes to events. The function that it returns waits for one whose JSON matches a pattern.
func (d deployer) listen() func(string) {
	events := ok(d.AddEventsListener(-1))(d.t)
	d.t.Cleanup(func() { d.RemoveEventsListener(events) })
	var seen []byte
	await := func(pattern string) {
		d.t.Helper()
		for limit, wanted := time.After(cluster.Timeout), regexp.MustCompile(pattern); !wanted.Match(seen); {
			select {
			case e := <-events:
				seen = fmt.Appendf(seen, "%s %s\n", e.Name, ok(json.Marshal(e.Event))(d.t))
			case <-limit:
				d.t.Fatalf("no event matches %s:\n%s", pattern, seen)
			}
		}
	}
	await("event_stream_attached")
	return await
}

func (d deployer) appLife() {
	t, event := d.t, d.listen()
	app := sleeperApp("/life/app").Count(2).AddLabel("tier", "a b").AddConstraint("rack", "GROUP_BY", "2")
	event("deployment_success .*" + d.create(app))
	first := d.tasks(app.ID)
	event("api_post_event .*/life/app")
	event("status_update_event .*" + first[0] + ".*TASK_RUNNING")
	d.ask("GET /v2/apps//life/app/tasks", "", "200 .*(agent0.*agent1|agent1.*agent0)")
	d.expect("selected", ok(d.ListApplications(url.Values{"label": {`tier in (x, a\ b), tier!=c`}}))(t), `\[/life/app\]`)
	_, err := d.CreateApplication(app)
	d.expect("second creation", err, ".*already exists.*")

	event("deployment_success .*" + d.await(d.UpdateApplication(ok(d.Application(app.ID))(t), false))) // changes nothing
	d.await(d.ScaleApplicationInstances(app.ID, 3, false))
	added := slices.DeleteFunc(d.tasks(app.ID), func(id string) bool { return slices.Contains(first, id) })
	d.expect("new tasks after scaling", len(added), "1")
	versions := ok(d.ApplicationVersions(app.ID))(t).Versions
	d.expect("versions", len(versions), "2")
	d.expect("earlier count", *ok(d.ApplicationByVersion(app.ID, versions[1]))(t).Instances, "2")

	must(t, d.KillTasks(added, &marathon.KillTaskOpts{Scale: true}))
	event("status_update_event .*" + added[0] + ".*TASK_KILLED")
	d.expect("tasks after killing and scaling", slices.Equal(d.tasks(app.ID), first), "true")
	d.expect("killed", ok(d.KillTask(first[0], nil))(t).ID, first[0])
	event("status_update_event .*" + first[0] + ".*TASK_KILLED")
	d.await(d.RestartApplication(app.ID, true))
	d.expect("an old task after the restart", slices.Contains(d.tasks(app.ID), first[1]), "false")
	d.await(d.DeleteApplication(app.ID, false))
	event("app_terminated_event .*/life/app")
	d.ask("GET /v2/apps/life/app", "", "404")
}

func (d deployer) checks() {
	t, event, pages := d.t, d.listen(), d.t.TempDir()
	cluster.Write(t, pages, "healthy", "")
	d.ask("POST /v2/apps", fmt.Sprintf(`{"id": "checked", "cmd": "cd %s; env | sort >env; exec busybox httpd -f -p $PORT_WEB", "cpus": 0.1,
		"labels": {"a.b": "c"}, "portDefinitions": [{"port": 0}, {"port": 80, "name": "web"}],
		"healthChecks": [{"path": "/healthy", "portIndex": 1, "intervalSeconds": 1, "maxConsecutiveFailures": 0},
			{"protocol": "TCP", "portIndex": 1, "intervalSeconds": 1}, {"protocol": "COMMAND", "command": {"value": "true"}}],
		"readinessChecks": [{"portName": "web", "path": "/ready", "intervalSeconds": 1}]}`, pages), "201")
	event(`health_status_changed_event .*/checked.*"alive":true`)
	app := ok(d.ApplicationBy("checked", &marathon.GetAppOpts{Embed: []string{"app.readiness"}}))(t)
	d.expect("healthy, but not ready", []any{app.TasksHealthy, len(app.Deployments), (*app.ReadinessCheckResults)[0].Ready}, `\[1 1 false\]`)
	cluster.Write(t, pages, "ready", "")
	d.await(app.DeploymentIDs()[0], nil)
	d.expect("ok", ok(d.ApplicationOK("checked"))(t), "true")
	port := app.Tasks[0].Ports[1]
	d.expect("environment", string(ok(os.ReadFile(filepath.Join(pages, "env")))(t)),
		fmt.Sprintf(".*MARATHON_APP_LABEL_A_B=c\n.*MEM=128.0\nMARATHON_APP_VERSION=%s\n.*PORT_80=%d\n.*", app.Version, port))
	d.ask("GET /v2/tasks", "", fmt.Sprintf("200 .*checked\t1000.\t.*checked\t80\tagent.:%d", port), "Accept", "text/plain")
	must(t, os.Remove(filepath.Join(pages, "healthy")))
	event(`health_status_changed_event .*/checked.*"alive":false`)
}

func (d deployer) stuck() {
	t, event := d.t, d.listen()
	d.create(sleeperApp("stuck"))
	first := d.tasks("stuck")[0]
	id := ok(d.UpdateApplication(sleeperApp("stuck").CPU(100), false))(t).DeploymentID
	_, err := d.ScaleApplicationInstances("stuck", 2, false)
	d.expect("a change during a deployment", err, ".*locked.*"+id+".*")
	d.ask("GET /v2/deployments", "", `200 .*"RestartApplication","app":"/stuck"`)
	d.expect("queued", slices.ContainsFunc(ok(d.Queue())(t).Items, func(i marathon.Item) bool { return i.Application.ID == "/stuck" && i.Count == 1 }), "true")
	must(t, d.DeleteQueueDelay("stuck"))
	d.await(d.DeleteDeployment(id, false))
	event("deployment_failed .*" + id)
	d.expect("tasks after the rollback", d.tasks("stuck"), "."+first+".")

	id = ok(d.UpdateApplication(sleeperApp("stuck").Command("exit 3").AddHealthCheck(marathon.HealthCheck{Protocol: "COMMAND", Command: &marathon.Command{Value: "false"}}), false))(t).DeploymentID
	event("status_update_event .*TASK_FAILED.*/stuck")
	d.expect("failure", ok(d.Application("stuck"))(t).LastTaskFailure.Message, ".*status 3")
	ok(d.DeleteDeployment(id, true))(t)
	event("deployment_failed .*" + id)
	d.await(d.DeleteApplication("stuck", false))
}

func (d deployer) groups() {
	t, event := d.t, d.listen()
	db := &marathon.Group{ID: "db", Apps: []*marathon.Application{sleeperApp("main")}}
	front := &marathon.Group{ID: "front", Dependencies: []string{"db"}, Apps: []*marathon.Application{sleeperApp("a"), sleeperApp("b").DependsOn("a")}}
	must(t, d.CreateGroup(&marathon.Group{ID: "site", Groups: []*marathon.Group{front, db, {ID: "empty"}}}))
	event("group_change_success .*/site")
	event("deployment_success .*/site/front/b")
	var times []string
	for _, id := range []string{"db/main", "front/a", "front/b"} {
		task := ok(d.Tasks("site/" + id))(t).Tasks[0]
		times = append(times, task.StagedAt, task.StartedAt)
	}
	d.expect(fmt.Sprint("in order: ", times), slices.IsSorted(times), "true")
	d.expect("groups", len(ok(d.Group("site"))(t).Groups), "3")
	kept := d.tasks("site/db/main")[0]
	front.Apps = front.Apps[1:]
	d.await(d.UpdateGroup("site", &marathon.Group{Groups: []*marathon.Group{front, db}}, false))
	d.expect("apps", ok(d.ListApplications(url.Values{"id": {"/site/"}}))(t), `\[/site/db/main /site/front/b\]`)
	d.expect("the group that was left out", ok(d.HasGroup("site/empty"))(t), "false")
	d.await(d.DeleteGroup("site/front", false))
	d.expect("the unchanged app", d.tasks("site/db/main"), "."+kept+".")
	d.ask("PUT /v2/groups/site", `{"scaleBy": 1.5}`, "200")
	d.ask("GET /v2/apps/site/*", "", `200 .*"instances":2`)
	d.ask("PUT /v2/apps/site/db", `{"cmd": "true"}`, "409 .*both an app and the group")
}

func (d deployer) refusals() {
	many := func(item string, n int) string { return "[" + strings.Repeat(item+",", n) + item + "]" }
	for fields, want := range map[string]string{
		`"executor": "/x"`: "422 .*app /bad.*executor",
		`"container": {"volumes": [{"persistent": {}}]}`: "422 .*volume",
		`"instances": "2"`:                        "400 .*instances",
		`"instances": -1`:                         "422 .*instances",
		`"id": "../Bad"`:                          "422 .*lowercase",
		`"id": "a/tasks"`:                         "422 .*must not end",
		`"cmd": null`:                             "422 .*needs cmd",
		`"constraints": [[]]`:                     "422 .*constraints",
		`"constraints": [["a", "LIKE", "("]]`:     "422 .*regexp",
		`"healthChecks": [{"portIndex": -1}]`:     "422 .*portIndex",
		`"env": {"A": 1}`:                         "422 .*env/A",
		`"backoffSeconds": 1e300`:                 "422 .*delay",
		`"dependencies": ["bad"]`:                 "422 .*wait for each other",
		`"healthChecks": ` + many("null", 25_000): "422 .*too large",
		`"ports": ` + many("0", 25_000):           "422 .*too large",
		`"x": ` + strings.Repeat("[", 20_000):     "400",
	} {
		d.ask("POST /v2/apps", `{"id": "bad", "cmd": "true", `+fields+`}`, want)
	}
	d.ask("POST /v2/apps", "null", "422")
	d.ask("POST /v2/groups", strings.Repeat(`{"id": "g", "groups": [`, 4000)+strings.Repeat("]}", 4000), "422")
	d.ask("POST /v2/groups", `{"id": "bad", "apps": [{"id": "good", "cmd": "true"}, {"id": "/elsewhere", "cmd": "true"}]}`, "422 .*isn't in the group")
	d.ask("GET /v2/groups/bad", "", "404")
	d.ask("PATCH /v2/apps/bad", "{}", "404")
	d.ask("GET /v2/apps?label=a=b", "", "400")
	d.ask("GET /v2/plugins", "", "404 .*isn't supported")
}
