//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	marathon "github.com/gambol99/go-marathon"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestPods(t *testing.T) {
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
	u := newUser(t, leader.Login{}, s)
	set := c.Cmd(t, append([]string{"job", "secret", "set", "word"}, u.flags...)...)
	set.Stdin = strings.NewReader("sesame")
	must(t, set.Run())
	var parts sync.WaitGroup
	for name, part := range map[string]func(deployer){
		"life": deployer.podLife, "groups": deployer.podsInGroups, "refusals": deployer.podRefusals,
		"images": func(d deployer) { d.podWithImages(c) },
	} {
		parts.Go(func() { t.Run(name, func(t *testing.T) { part(connect(t)) }) })
	}
	parts.Wait()

	d, dir := connect(t), t.TempDir()
	cluster.Write(t, dir, "healthy", "")
	d.ask("POST /v2/pods", sitePod(dir), "201")
	first := d.stablePod("site", 1, "TASK_FINISHED", "TASK_RUNNING", "TASK_RUNNING")[0]
	port := u.serving("site", 1).Instances[0].Ports[0].Number
	page := func(name string) string {
		return cluster.Ask(t, "GET", fmt.Sprint("127.0.0.1:", port), "/"+name, "", nil).Body
	}
	d.expect("the shared volume", page("index.html"), fmt.Sprintf("/site setup own pod sesame 0.2 %d %[1]d no PORT\n", port))
	d.ask("GET /v2/pods/site::status", "", fmt.Sprintf(`200 .*"allocatedHostPort":%d,"healthy":true`, port))

	s.Kill()
	s.Start()
	two := strings.Replace(sitePod(dir), `"instances": 1`, `"instances": 2`, 1)
	cluster.Eventually(t, "the scheduler takes changes", func() error { // the scheduler starts to answer reads before it accepts writes
		if err := cluster.GetJSON(s.Address, "/v2/info", new(any)); err != nil {
			return err
		}
		if r := cluster.Ask(t, http.MethodPut, s.Address, "/v2/pods/site", "application/json", []byte(two)); r.Status != http.StatusOK {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	})
	both := d.stablePod("site", 2, "TASK_FINISHED", "TASK_RUNNING", "TASK_RUNNING")
	d.expect("the first instance is kept", slices.ContainsFunc(both, func(i *marathon.PodInstanceStatus) bool { return i.ID == first.ID }), "true")
	d.expect("on different agents", both[0].AgentHostname != both[1].AgentHostname, "true")

	// A container fails its check while the scheduler is away. That ends its whole instance.
	s.Kill()
	must(t, os.Remove(filepath.Join(dir, "healthy")))
	cluster.Eventually(t, "the web server has ended", func() error {
		if cluster.GetJSON(fmt.Sprint("127.0.0.1:", port), "/empty.json", new(any)) == nil {
			return fmt.Errorf("port %d still answers", port)
		}
		return nil
	})
	cluster.Write(t, dir, "healthy", "")
	s.Start()
	d.awaitPod("site", "a replacement", func(s *marathon.PodStatus) bool {
		return s.Status == "STABLE" && slices.ContainsFunc(s.TerminationHistory, func(h *marathon.PodTerminationHistory) bool { return h.InstanceID == first.ID })
	})
}

func TestPodWithPersistentVolume(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	d := deployer{t: t, address: c.StartJobs().Address}
	const pod = `{"id": "/db", "scaling": {"instances": %d}, "volumes": [{"name": "data", "persistent": {"size": 10}}], "containers": [
		{"name": "c", "exec": {"command": {"shell": "echo %s >>here/log; exec sleep 1000"}}, "volumeMounts": [{"name": "data", "mountPath": "here"}]}]}`
	d.ask("POST /v2/pods", fmt.Sprintf(pod, 1, "a"), "201")
	volumesHave(t, c, "a")
	d.ask("PUT /v2/pods/db?force=true", fmt.Sprintf(pod, 1, "b"), "200")
	volumesHave(t, c, "a b")
	d.ask("PUT /v2/pods/db?force=true", fmt.Sprintf(pod, 0, "b"), "200")
	d.poll("/v2/pods/db::status", `"persistenceId".*"status":"TERMINAL"`)
	var status marathon.PodStatus
	must(t, cluster.GetJSON(d.address, "/v2/pods/db::status", &status))
	d.ask("DELETE /v2/pods/db::instances/"+status.Instances[0].ID+"?wipe=true", "", "200")
	volumesHave(t, c)
}

// sitePod has a container that writes a page and finishes, one that serves it, and one whose health depends on a file in dir.
func sitePod(dir string) string {
	return fmt.Sprintf(`{"id": "/site", "scaling": {"kind": "fixed", "instances": 1}, "volumes": [{"name": "pages"}],
		"environment": {"A": "pod", "B": "pod", "WORD": {"secret": "s"}}, "secrets": {"s": {"source": "word"}},
		"scheduling": {"placement": {"constraints": [{"fieldName": "hostname", "operator": "UNIQUE"}]}},
		"containers": [
			{"name": "setup", "resources": {"cpus": 0.2, "mem": 32}, "environment": {"A": "own"}, "volumeMounts": [{"name": "pages", "mountPath": "out"}],
				"exec": {"command": {"shell": "echo {} >out/empty.json; echo $MARATHON_APP_ID $MARATHON_CONTAINER_ID $A $B $WORD $MARATHON_CONTAINER_RESOURCE_CPUS $ENDPOINT_WEB $EP_HOST_WEB ${PORT-no PORT} >out/index.html"}}},
			{"name": "web", "resources": {"cpus": 0.1, "mem": 32}, "endpoints": [{"name": "web", "protocol": ["http"]}],
				"exec": {"command": {"shell": "exec busybox httpd -f -h in -p $ENDPOINT_WEB"}}, "volumeMounts": [{"name": "pages", "mountPath": "in"}],
				"healthCheck": {"http": {"endpoint": "web", "path": "/index.html"}, "intervalSeconds": 1}},
			{"name": "side", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"argv": ["sleep", "1000"]}},
				"healthCheck": {"exec": {"command": {"argv": ["test", "-e", %q]}}, "intervalSeconds": 1, "maxConsecutiveFailures": 1}}]}`,
		filepath.Join(dir, "healthy"))
}

func (d deployer) awaitPod(id, what string, good func(*marathon.PodStatus) bool) (s *marathon.PodStatus) {
	d.t.Helper()
	cluster.Eventually(d.t, "pod "+id+" has "+what, func() (err error) {
		if err = cluster.GetJSON(d.address, "/v2/info", new(any)); err != nil { // check first: the client won't retry a server that was down
			return err
		}
		if s, err = d.PodStatus(id); err == nil && !good(s) {
			err = fmt.Errorf("%s", d.ask("GET /v2/pods/"+id+"::status", "", ""))
		}
		return err
	})
	return s
}

// stablePod waits until a pod's deployment is over, the pod has the given number of instances, and each instance's
// containers are in the given states.
func (d deployer) stablePod(id string, instances int, states ...string) []*marathon.PodInstanceStatus {
	d.t.Helper()
	return d.awaitPod(id, "stable instances", func(s *marathon.PodStatus) bool {
		return s.Status == "STABLE" && len(s.Instances) == instances && !slices.ContainsFunc(s.Instances, func(i *marathon.PodInstanceStatus) bool {
			return !slices.EqualFunc(i.Containers, states, func(c *marathon.ContainerStatus, state string) bool { return c.Status == state })
		}) && !strings.Contains(string(d.ask("GET /v2/deployments", "", "200")), `"/`+id+`"`)
	}).Instances
}

func sleeperPod(id string, commands ...string) *marathon.Pod {
	p := marathon.NewPod().Name(id).Count(1)
	for n, command := range commands {
		p.AddContainer(marathon.NewPodContainer().SetName(fmt.Sprint("c", n)).CPUs(0.1).Memory(32).SetCommand(command))
	}
	return p
}

func (d deployer) podLife() {
	const sleep, running = "exec sleep 1000", "TASK_RUNNING"
	t, event := d.t, d.listen()
	d.expect("support", ok(d.SupportsPods())(t), "true")
	created := ok(d.CreatePod(sleeperPod("/life", sleep, sleep)))(t)
	first := d.stablePod("life", 1, running, running)[0].ID
	event("status_update_event .*" + first + ".c1.*TASK_RUNNING")
	d.ask("GET /v2/pods", "", `200 \[.*"id":"/life"`)
	d.ask("GET /v2/pods/::status", "", "200 .*"+first)
	d.ask("GET /v2/apps/life", "", "404")
	d.ask("PUT /v2/apps/life", `{"cmd": "true"}`, "409 .*both an app and a pod")
	d.ask("POST /v2/pods", `{"id": "/life"}`, "409 .*already exists")

	d.expect("killed", ok(d.DeletePodInstance("life", first))(t).InstanceID.ID, first)
	event("status_update_event .*" + first + ".c0.*TASK_KILLED")
	event("status_update_event .*" + first + ".c1.*TASK_KILLED")
	second := d.stablePod("life", 1, running, running)[0].ID
	d.expect("killed together", len(ok(d.DeletePodInstances("life", []string{second, first}))(t)), "1")

	ok(d.UpdatePod(sleeperPod("/life", sleep), false))(t)
	d.stablePod("life", 1, running)
	d.expect("versions", ok(d.PodVersions("life"))(t), `\[\S+ `+created.Version+`\]`)
	d.expect("earlier containers", len(ok(d.PodByVersion("life", created.Version))(t).Containers), "2")

	huge := sleeperPod("/life", sleep)
	huge.Containers[0].CPUs(100)
	id := d.deploymentOf("life", func() { ok(d.UpdatePod(huge, false))(t) })
	d.ask("GET /v2/queue", "", `200 .*"pod":\{"id":"/life"`)
	d.ask("DELETE /v2/pods/life", "", "409 .*locked")
	d.await(d.DeleteDeployment(id, false))
	d.expect("after the rollback", ok(d.Pod("life"))(t).Containers[0].Resources.Cpus, "0.1")

	ok(d.UpdatePod(sleeperPod("/life", sleep, "exit 3"), false))(t)
	d.awaitPod("life", "the cause of a failure", func(s *marathon.PodStatus) bool {
		return slices.ContainsFunc(s.TerminationHistory, func(h *marathon.PodTerminationHistory) bool {
			return strings.HasPrefix(h.Message, "c1: ") && strings.Contains(h.Message, "status 3") && h.Containers[0].LastKnownState == "TASK_KILLED"
		})
	})
	d.await(d.DeletePod("life", true))
	d.ask("GET /v2/pods/life::status", "", "404")
}

// deploymentOf calls change, and returns the ID of the pod's new deployment. The change must start a deployment that can't finish.
func (d deployer) deploymentOf(pod string, change func()) string {
	change()
	d.ask("GET /v2/deployments", "", `200 .*"action":"RestartPod","pod":"/`+pod)
	all := ok(d.Deployments())(d.t)
	return all[slices.IndexFunc(all, func(o *marathon.Deployment) bool { return slices.Contains(o.AffectedPods, "/"+pod) })].ID
}

func (d deployer) podsInGroups() {
	d.ask("POST /v2/groups", `{"id": "/shop", "apps": [{"id": "app", "cmd": "true", "instances": 0}],
		"pods": [{"id": "pod", "containers": [{"name": "c", "exec": {"command": {"shell": "exec sleep 1000"}}}]}]}`, "201")
	d.stablePod("shop/pod", 1, "TASK_RUNNING")
	exported := d.ask("GET /v2/groups/shop", "", `200 .*"apps":\[\{"id":"/shop/app".*"pods":\[\{"id":"/shop/pod"`)
	d.ask("PUT /v2/groups/shop?dryRun=true", string(exported), `200 {"steps":\[{"actions":\[\]`)
	d.ask("PUT /v2/groups/shop?dryRun=true&force=true", `{"apps": [], "pods": []}`, `200 {"steps":\[{"actions":\[{"action":"StopApplication","app":"/shop/app"}\]`)
	d.ask("PUT /v2/apps/shop/pod/inner", `{"cmd": "true"}`, "409 .*and the group")
	d.ask("PUT /v2/groups/shop?force=true", `{"scaleBy": 2}`, "200")
	d.stablePod("shop/pod", 2, "TASK_RUNNING")
	d.await(d.DeleteGroup("shop", true))
	d.ask("GET /v2/pods/shop/pod", "", "404")
}

func (d deployer) podWithImages(c *cluster.Cluster) {
	t, dir := d.t, d.t.TempDir()
	image := pushImage(t, v1.Config{Entrypoint: []string{"/bin/busybox", "echo"}})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "fetched") }))
	defer server.Close()
	cluster.Write(t, dir, "note", "host\n")
	d.ask("POST /v2/pods", fmt.Sprintf(`{"id": "images", "user": "root", "secrets": {"s": {"source": "word"}},
		"volumes": [{"name": "host", "host": %q}, {"name": "key", "secret": "s"}],
		"containers": [
			{"name": "kept", "image": {"kind": "docker", "id": %q}, "exec": {"command": {"argv": ["echo", "an", "argument"]}}},
			{"name": "replaced", "image": {"kind": "DOCKER", "id": %[2]q}, "artifacts": [{"uri": "%s/x", "destPath": "file"}],
				"volumeMounts": [{"name": "host", "mountPath": "/host", "readOnly": true}, {"name": "key", "mountPath": "/key"}],
				"exec": {"overrideEntrypoint": true, "command": {"argv": ["/bin/sh", "-c", "cat $MESOS_SANDBOX/file /host/note /key; echo >/host/new || echo ' ro'; exec sleep 1000"]}}}]}`,
		dir, image, server.URL), "201")
	id := d.stablePod("images", 1, "TASK_FINISHED", "TASK_RUNNING")[0].ID
	says(t, c.Mezzo("logs", id+".kept"), 0, "an argument")
	cluster.Eventually(t, "the container has its files", func() error {
		if r := c.Mezzo("logs", id+".replaced"); !strings.Contains(r.Stdout, "fetched\nhost\nsesame ro") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	d.await(d.DeletePod("images", false))
}

func podsStayInTheirTeam(t *testing.T, owner, other *user) {
	t.Helper()
	must(t, owner.client.Post(t.Context(), "/v2/pods", sleeperPod("/own", "exec sleep 1000"), new(any)))
	owner.serving("own", 1)
	for u, want := range map[*user]int{owner: 1, other: 0} {
		var pods []any
		if must(t, u.client.Get(t.Context(), "/v2/pods/::status", &pods)); len(pods) != want {
			t.Errorf("want %d pods, got %v", want, pods)
		}
	}
}

func (d deployer) podRefusals() {
	for fields, want := range map[[2]string]string{
		{`"containers": []`}:                  "422 .*1 to 32",
		{`"scaling": {"instances": -1}`}:      "422 .*/scaling/instances",
		{`"executorResources": {"cpus": -1}`}: "422 .*executorResources",
		{`"volumes": [{"name": "../up"}]`}:    "422 .*/volumes",
		{`"environment": {"A": {"secret": "s"}}, "secrets": {"s": {"source": "none"}}`}: "422 .*no secret",
		{`"scheduling": {"placement": {"constraints": [{"fieldName": "a"}]}}`}:          "422 .*/scheduling/placement/constraints",
		{`"odd": 1`, `, "lifecycle": {"odd": 1}`}:                                       `200 .*"StartPod".*/containers/0/lifecycle/odd.*"/odd"`,
		{1: `, "exec": null`}:                                          "422 .*/containers/0/exec",
		{1: `, "resources": {"mem": -1}`}:                              "422 .*mem",
		{1: `, "environment": {"A": 1}`}:                               "422 .*/containers/0/environment/A",
		{1: `, "healthCheck": {"tcp": {"endpoint": "none"}}`}:          "422 .*no endpoint",
		{1: `, "healthCheck": {}`}:                                     "422 .*one of http",
		{1: `, "endpoints": [{"name": "e", "containerPort": 80}]`}:     "422 .*mode host",
		{1: `, "endpoints": [{"name": "e"}, {"name": "e"}]`}:           "422 .*unique",
		{1: `, "volumeMounts": [{"name": "none", "mountPath": "in"}]`}: "422 .*volumeMounts",
	} {
		pod := `{"id": "bad", "containers": [{"name": "c", "exec": {"command": {"shell": "true"}}` + fields[1] + `}], ` + fields[0]
		d.ask("POST /v2/pods?dryRun=true", strings.TrimSuffix(pod, ", ")+"}", want)
	}
	d.ask("POST /v2/pods", "null", "422")
	d.ask("PUT /v2/pods/bad", `{"id": "/other"}`, "400")
	d.ask("DELETE /v2/pods/bad::instances/none", "", "404")
}
