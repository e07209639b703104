//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// subscriber has the events of an operator's SUBSCRIBE, one in each line. The last line is "end".
type subscriber struct{ output }

func subscribeAt(t *testing.T, url, media string, who cluster.Login) *subscriber {
	t.Helper()
	body, unmarshal := []byte(`{"type":"SUBSCRIBE"}`), mesosjson.Unmarshal
	if media != typeJSON {
		body, _ = proto.Marshal(&master.Call{Type: master.Call_SUBSCRIBE.Enum()})
		unmarshal = proto.Unmarshal
	}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+url, bytes.NewReader(body))
	req.Header = http.Header{"Content-Type": {media}, "Accept": {media}}
	req.SetBasicAuth(who.Principal, who.Secret)
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != media {
		t.Fatalf("subscribe at %s: %v, %v", url, resp, err)
	}
	s := &subscriber{}
	go func() {
		defer resp.Body.Close()
		for records := recordio.NewReader(resp.Body, 1<<20); ; {
			e := &master.Event{}
			if record, err := records.Next(); err != nil || unmarshal(record, e) != nil {
				fmt.Fprintln(s, "end")
				return
			}
			fmt.Fprintln(s, eventText(e))
		}
	}()
	s.await(t, "HEARTBEAT")
	return s
}

func eventText(e *master.Event) string {
	text := e.GetType().String()
	for _, task := range append(e.GetSubscribed().GetGetState().GetGetTasks().GetTasks(), e.GetTaskAdded().GetTask()) {
		text += " " + task.GetTaskId().GetValue()
	}
	if s := e.GetTaskUpdated().GetStatus(); s != nil {
		text += s.GetTaskId().GetValue() + " " + s.GetState().String()
	}
	return strings.TrimSpace(text)
}

// await waits until the output has these texts in this order.
func (o *output) await(t *testing.T, texts ...string) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("the output has %q", texts), func() error {
		rest, found := o.String(), false
		for _, text := range texts {
			if _, rest, found = strings.Cut(rest, text); !found {
				return fmt.Errorf("%.4000s", o)
			}
		}
		return nil
	})
}

// proxied returns the path at which the master has the API of a task's agent.
func proxied(f *cluster.Framework, task string) string {
	return "/agents/" + f.Latest(task).GetAgentId().GetValue()
}

func TestOperatorEvents(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Master: "max_operator_event_stream_subscribers = 2\nagent_reregister_timeout = \"1s\"\n"})
	oldest := subscribeAt(t, c.Address+"/api/v1", typeJSON, cluster.Login{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("first"))
	oldest.await(t, "SUBSCRIBED\nHEARTBEAT\n", "FRAMEWORK_ADDED", "TASK_ADDED first")
	var all []*subscriber
	for _, url := range []string{c.Address + "/api/v1", c.Agents[0].Address + "/api/v1/events", c.Address + proxied(f, "first") + "/api/v1/events"} {
		all = append(all, subscribeAt(t, url, typeJSON, cluster.Login{}), subscribeAt(t, url, "application/x-protobuf", cluster.Login{}))
	}
	oldest.await(t, "end")
	var metrics map[string]float64
	if err := c.Get("/metrics/snapshot", &metrics); err != nil || metrics["master/operator_event_stream_subscribers"] != 2 {
		t.Errorf("%v subscribers: %v", metrics["master/operator_event_stream_subscribers"], err)
	}
	f.Launch(cluster.Shell("short", "true"))
	f.End("short", "STARTING RUNNING FINISHED")
	f.Teardown()
	for _, s := range all {
		s.await(t, "SUBSCRIBED first\nHEARTBEAT", "TASK_ADDED short", "short TASK_RUNNING", "short TASK_FINISHED", "first TASK_KILLED", "FRAMEWORK_REMOVED")
		if strings.Count(s.String(), "short TASK_FINISHED") != 1 || strings.Count(s.String(), "TASK_ADDED") != 1 {
			t.Errorf("events are repeated:\n%s", s)
		}
	}
	f = cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("away"))
	c.Agents[0].Kill()
	all[0].await(t, "AGENT_REMOVED", "away TASK_UNREACHABLE")
	mustAnswer(t, c, cluster.Login{}, proxied(f, "away")+"/health", http.StatusBadGateway, "isn't connected")
	c.Restart(c.Agents[0])
	all[0].await(t, "AGENT_ADDED", "TASK_ADDED away")
	f.Disconnect()
	all[0].await(t, "AGENT_ADDED", "FRAMEWORK_UPDATED")
}

func mustAnswer(t *testing.T, c *cluster.Cluster, who cluster.Login, path string, status int, text string) string {
	t.Helper()
	r := cluster.Ask(t, http.MethodGet, c.Address, path, "", nil, who.Header()...)
	if r.Status != status || !strings.Contains(r.Body, text) {
		t.Errorf("%s as %q: got %d %s, want %d %s", path, who.Principal, r.Status, r.Body, status, text)
	}
	return r.Body
}

// The agent has no authorizer here, and lets everybody in. The master's policies still apply to what goes through the master,
// and to open streams as soon as they change.
func TestEventsAndProxyFollowPolicies(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, guarded(t))
	streams := []*subscriber{subscribeAt(t, c.Address+"/api/v1", typeJSON, webTeam)}
	ops := cluster.Subscribe(t, c, as(operator, "ops"))
	ops.Run(cluster.Sleeper("hidden-ops"))
	ops.StepAside()
	agent := proxied(ops, "hidden-ops")
	streams = append(streams, subscribeAt(t, c.Address+agent+"/api/v1/events", typeJSON, webTeam))
	web := cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	web.Run(cluster.Sleeper("mine"))
	file := func(f *cluster.Framework, task string) string {
		return agent + "/files/download?path=" + f.SandboxPath(task, "stdout")
	}
	mustAnswer(t, c, cluster.Login{}, file(web, "mine"), http.StatusUnauthorized, "")
	mustAnswer(t, c, webTeam, file(web, "mine"), http.StatusOK, "")
	mustAnswer(t, c, webTeam, file(ops, "hidden-ops"), http.StatusNotFound, "")
	mustAnswer(t, c, operator, file(ops, "hidden-ops"), http.StatusOK, "")
	mustAnswer(t, c, operator, "/agents/nobody/state", http.StatusNotFound, "no agent")
	mustSay(t, c.MezzoAs(webTeam, "plugin", "reload", "--agent", filepath.Base(agent), "isolator", "cgroups"), 1, "not authorized")
	// No predicate can express this rule, so there's a question about each object.
	cluster.Write(t, c.Site.Policies, "less.rego", "package mezzo.authz\ndeny contains \"no\" if {\n"+
		"input.action in {\"view_task\", \"access_sandbox\"}\nregex.match(`^m.ne$`, input.object.id)\n}\n")
	cluster.Eventually(t, "the new policy applies", func() error {
		if r := cluster.Ask(t, http.MethodGet, c.Address, file(web, "mine"), "", nil, webTeam.Header()...); r.Status != http.StatusForbidden {
			return fmt.Errorf("status %d", r.Status)
		}
		return nil
	})
	web.Kill("mine", 0)
	web.Await("mine", mesos.TaskState_TASK_KILLED)
	web.Run(cluster.Sleeper("last"))
	seen := mustAnswer(t, c, webTeam, agent+"/state", http.StatusOK, "last") + mustAnswer(t, c, webTeam, agent+"/containers", http.StatusOK, "last")
	for _, s := range streams {
		s.await(t, "last TASK_RUNNING")
		seen += s.String()
	}
	if strings.Contains(seen, "hidden-ops") || strings.Contains(seen, "mine TASK_KILLED") {
		t.Errorf("web sees too much: %s", seen)
	}
}

// The agent's own policies apply, too, with the principal that the master has authenticated.
func TestProxyAsksTheAgentsAuthorizer(t *testing.T) {
	t.Parallel()
	site := guarded(t)
	site.Agent, site.AgentAuthorizer = site.Master, true
	c := cluster.New(t, site)
	own := filepath.Join(c.Dir, "own")
	if err := os.Mkdir(own, 0o755); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, own, "own.rego", "package mezzo.authz\nallow if input.subject.principal == \"web\"\n")
	a := c.Agents[0]
	cluster.Write(t, filepath.Dir(a.Config), filepath.Base(a.Config), strings.ReplaceAll(c.AgentConfig(a), c.Site.Policies, own))
	c.Start()
	flags := "/agents/" + decode[[]struct{ ID string }](t, c.Mezzo("agents", "-o", "json").Stdout)[0].ID + "/flags"
	mustAnswer(t, c, webTeam, flags, http.StatusOK, "work_dir")
	mustAnswer(t, c, operator, flags, http.StatusForbidden, "'operator' is not authorized")
}

func TestOtherReads(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Master: `disabled_endpoints = ["/master/roles"]`, Agent: `disabled_endpoints = ["/flags"]`})
	f := cluster.Subscribe(t, c, as(cluster.Login{Principal: "db"}, "db"), cluster.NotAcknowledging)
	o, anybody := f.Offer(nil), cluster.Login{}
	agent := "/agents/" + o.GetAgentId().GetValue()
	for _, path := range []string{"/roles", "/master/roles/x", agent + "/flags"} {
		mustAnswer(t, c, anybody, path, http.StatusForbidden, "is disabled")
	}
	mustAnswer(t, c, anybody, "/help/master/teardown", http.StatusOK, "frameworkId.</p>\n<p>Methods: POST")
	cpu := cluster.Scalar("cpus", 1)
	cpu.Role, cpu.Reservation = new("db"), &mesos.Resource_ReservationInfo{Principal: new("db")} //nolint:staticcheck // the framework is an old one
	f.MustSend(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
		OfferIds: []*mesos.OfferID{o.GetId()}, Operations: []*mesos.Offer_Operation{{
			Id: &mesos.OperationID{Value: new("op")}, Type: mesos.Offer_Operation_RESERVE.Enum(),
			Reserve: &mesos.Offer_Operation_Reserve{Resources: []*mesos.Resource{cpu}},
		}},
	}})
	f.AwaitEvent("the operation ends", func(e *scheduler.Event) bool { return e.GetUpdateOperationStatus() != nil })
	for _, path := range []string{"/api/v1", agent + "/api/v1"} {
		if r := cluster.Ask(t, http.MethodPost, c.Address, path, typeJSON, []byte(`{"type":"GET_OPERATIONS"}`)); !strings.Contains(r.Body, "OPERATION_FINISHED") {
			t.Errorf("%s: %s", path, r.Body)
		}
	}
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() { mustAnswer(t, c, anybody, "/state", http.StatusOK, f.ID.GetValue()) })
	}
	all.Wait()
}
