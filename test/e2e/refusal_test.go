//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The master refuses what Mesos refuses, and says why. The subtests share a cluster.
func TestRefusals(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true, Allocator: quickOffers, Master: `
		rate_limit "slow" {
		  rate     = "1/1h"
		  capacity = 1
		}
		rate_limit "steady" { rate = "50/1s" }`})
	for name, test := range map[string]func(*testing.T, *cluster.Cluster){
		"subscriptions": refusesSubscriptions, "tasks": refusesTasks, "groups": refusesGroups, "offers": refusesOffers, "rates": limitsRates,
	} {
		t.Run(name, func(t *testing.T) { test(t, c) })
	}
	for _, bad := range [][2]string{{`attributes = "a:{x}"`, "attributes"}, {`default_role = "a//b"`, "default_role"}, {`sandbox_directory = "x"`, "absolute"}} {
		mustSay(t, cluster.Command(t, "mezzo", "agent", replaced(t, c.Agents[0].Config, "work_dir", bad[0]+"\nwork_dir")), 1, bad[1])
	}
	for _, bad := range []string{"gpus:0.5", "cpus:nan", "cpus:-1", "bugs:{a,a}", "x:[2-1]", "cpus(-a):1"} {
		mustSay(t, cluster.Command(t, "mezzo", "config", "validate", replaced(t, c.Agents[0].Config, "cpus:4", bad)), 1, "resources")
	}
}

func ofPrincipal(name string) cluster.Option {
	return cluster.With(func(i *mesos.FrameworkInfo) { i.Principal = &name })
}

func refusesSubscriptions(t *testing.T, c *cluster.Cluster) {
	refused := func(says string, options ...cluster.Option) {
		t.Helper()
		if err := fmt.Sprint(cluster.NewFramework(t, c, options...).Subscribe()); !strings.Contains(err, "is ERROR") || !strings.Contains(err, says) {
			t.Errorf("got %s, want %q", err, says)
		}
	}
	for _, role := range []string{"", ".", "a/..", "a/*", "-a", "a/-b", "a\tb", "a\b", "/a", "a/", "a//b"} {
		refused("invalid role", multiRole(role))
	}
	refused("no group", constrained())
	refused("group is empty", constrained(""))
	refused("no predicate", constrained(where("a", "unknown", "")))
	refused("pseudo attribute", constrained(where("UNKNOWN", "exists", "")))
	refused("Failed to construct regex", constrained(where("a", "text_matches", "(")))
	refused("too complex", constrained(where("a", "text_matches", "a{500}")))
	f := cluster.Subscribe(t, c, ofPrincipal("owner"))
	defer f.Teardown()
	refused("principal", ofPrincipal("thief"), func(thief *cluster.Framework) { thief.ID = f.ID })
}

// invalidFields returns what makes a task invalid, and what the error says.
func invalidFields() [][2]string {
	variable := func(fields string) string {
		return `"command":{"environment":{"variables":[{"name":"V",` + fields + `}]}}`
	}
	mount := func(fields string) string {
		return `"container":{"type":"MESOS","volumes":[{"container_path":"v","mode":"RW",` + fields + `}]}`
	}
	uses := func(fields string) string { return `"resources":[{"name":` + fields + `}]` }
	return [][2]string{
		{`"kill_policy":{"grace_period":{"nanoseconds":-1}}`, "grace_period"},
		{`"max_completion_time":{"nanoseconds":-1}`, "max_completion_time"},
		{`"executor":{"executor_id":{"value":"e"}}`, "not both"},
		{uses(`"gpus","type":"SCALAR","scalar":{"value":0.5}`), "gpus"},
		{uses(`"disk","type":"SCALAR","scalar":{"value":"Infinity"}`), "disk"},
		{uses(`"disk","type":"SCALAR","scalar":{"value":1},"allocation_info":{"role":"other"}`), "allocated to the role"},
		{uses(`"disk","type":"SCALAR","scalar":{"value":1},"role":"a","reservations":[{"type":"STATIC","role":"b"}]`), "role"},
		{uses(`"cpus","type":"SCALAR","scalar":{"value":1},"revocable":{}`), "both revocable and non-revocable"},
		{uses(`"ports","type":"RANGES","ranges":{"range":[{"begin":31002,"end":31001}]}`), "range"},
		{uses(`"ports","type":"RANGES","ranges":{"range":[{"begin":31000,"end":31002},{"begin":31001,"end":31003}]}`), "overlap"},
		{uses(`"bugs","type":"SET","set":{"item":["a","a"]}`), "set"},
		{variable(`"type":"VALUE"`), "must have a value"},
		{variable(`"value":"v","secret":{}`), "must not have a secret"},
		{variable(`"type":"SECRET","value":"v"`), "must not have a value"},
		{variable(`"type":"SECRET"`), "invalid secret"},
		{variable(`"type":"SECRET","secret":{"type":"VALUE","value":{"data":"AA=="}}`), "zero byte"},
		{variable(`"type":"UNKNOWN"`), "not allowed"},
		{mount(`"host_path":"h","source":{}`), "Only one"},
		{mount(`"source":{"type":"HOST_PATH"}`), "source.host_path"},
		{`"container":{"type":"DOCKER","docker":{"image":"i","parameters":[{"key":"name","value":"n"}]}}`, "must not be 'name'"},
		{`"container":{"type":"DOCKER","docker":{"image":"i","parameters":[{"key":"unheard-of","value":"n"}]}}`, "unheard-of"},
		{`"container":{"type":"MESOS","linux_info":{"share_cgroups":false}}`, "Only tasks in a task group"},
		{`"health_check":{}`, "must specify 'type'"},
		{`"health_check":{"type":"TCP"}`, "Expecting 'tcp'"},
		{`"health_check":{"type":"HTTP","http":{"port":1,"scheme":"ftp"}}`, "scheme"},
		{`"health_check":{"type":"HTTP","http":{"port":1,"path":"x"}}`, "start with '/'"},
		{`"health_check":{"type":"TCP","tcp":{"port":1},"grace_period_seconds":-1}`, "non-negative"},
		{`"check":{}`, "must specify 'type'"},
		{`"check":{"type":"COMMAND"}`, "Expecting 'command'"},
		{`"check":{"type":"HTTP","http":{"port":1,"path":"x"}}`, "start with '/'"},
		{`"check":{"type":"TCP","tcp":{"port":1},"timeout_seconds":-1}`, "non-negative"},
		{`"limits":{"disk":{"value":1}}`, "only supported for"},
		{`"limits":{"mem":{"value":1}}`, "less than the request"},
	}
}

// taskWith returns a valid task plus some fields.
func taskWith(t *testing.T, id, fields string) *mesos.TaskInfo {
	t.Helper()
	task := cluster.Sleeper(id)
	mergeJSON(t, fmt.Sprintf(`{"name":"","task_id":{"value":%q},"agent_id":{"value":""},%s}`, id, fields), task)
	return task
}

func failsWith(f *cluster.Framework, task string, reason mesos.TaskStatus_Reason, says string) {
	f.T.Helper()
	if s := f.AwaitStatus(task, "has a status", func(*mesos.TaskStatus) bool { return true }); s.GetReason() != reason || !strings.Contains(s.GetMessage(), says) {
		f.T.Errorf("want %s and %q: %v", reason, says, s)
	}
}

func refusesTasks(t *testing.T, c *cluster.Cluster) {
	f := cluster.Subscribe(t, c)
	defer f.Teardown()
	refused := func(task *mesos.TaskInfo, says string) {
		t.Helper()
		acceptAll(f, task, f.Roomy())
		failsWith(f, task.GetTaskId().GetValue(), mesos.TaskStatus_REASON_TASK_INVALID, says)
	}
	for i, one := range invalidFields() {
		refused(taskWith(t, fmt.Sprint(i), one[0]), one[1])
	}
	unasked := taskWith(t, "unasked", `"limits":{"mem":{"value":64}}`)
	unasked.Resources = unasked.GetResources()[:1]
	refused(unasked, "so must be a request")
	refused(cluster.Shell("default", "", cluster.In(cluster.DefaultExecutor("e"))), "must be 'CUSTOM'")
	f.LaunchIn(cluster.CustomExecutor("e", "exec sleep 1000"), cluster.Sleeper("first"))
	refused(cluster.Shell("changed", "", cluster.In(cluster.CustomExecutor("e", "true"))), "not compatible")
	for says, id := range map[string]*mesos.OperationID{"invalid agent": nil, "id cannot be set": {Value: new("op")}} {
		launch := &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{taskWith(t, says, `"data":""`)}}
		f.MustSend(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
			OfferIds: []*mesos.OfferID{f.Offer(nil).GetId()}, Filters: &mesos.Filters{RefuseSeconds: new(0.0)},
			Operations: []*mesos.Offer_Operation{{Type: mesos.Offer_Operation_LAUNCH.Enum(), Id: id, Launch: launch}},
		}})
		failsWith(f, says, mesos.TaskStatus_REASON_TASK_INVALID, says)
	}
	f.Kill("first", 0)
	f.WholeOffer(4)
}

func refusesGroups(t *testing.T, c *cluster.Cluster) {
	f, n := cluster.Subscribe(t, c), 0
	defer f.Teardown()
	refused := func(e *mesos.ExecutorInfo, fields, says string) {
		t.Helper()
		n++
		f.LaunchGroup(e, cluster.Sleeper(fmt.Sprint(n)), taskWith(t, "second", cmp.Or(fields, `"data":""`)))
		failsWith(f, fmt.Sprint(n), mesos.TaskStatus_REASON_TASK_GROUP_INVALID, says)
	}
	for fields, says := range map[string]string{
		`"executor":{"executor_id":{"value":"other"}}`:                      "must not be set",
		`"limits":{"mem":{"value":64}}`:                                     "when 'share_cgroups' is false",
		`"container":{"type":"DOCKER","docker":{"image":"i"}}`:              "Docker",
		`"container":{"type":"MESOS","linux_info":{"share_cgroups":false}}`: "same value",
	} {
		refused(cluster.DefaultExecutor("e"), fields, says)
	}
	for fields, says := range map[string]string{
		`"type":"UNKNOWN"`:                                                 "type' must be set",
		`"type":"CUSTOM"`:                                                  "command' must be set",
		`"command":{}`:                                                     "command' must not be set",
		`"framework_id":{"value":"other"}`:                                 "invalid FrameworkID",
		`"shutdown_grace_period":{"nanoseconds":-1}`:                       "non-negative",
		`"container":{"type":"DOCKER","docker":{"image":"i"}}`:             "must be 'MESOS'",
		`"container":{"type":"MESOS","mesos":{"image":{"type":"DOCKER"}}}`: "image' must not be set",
		`"container":{"type":"MESOS","linux_info":{"share_cgroups":true}}`: "share_cgroups",
	} {
		e := cluster.DefaultExecutor("e")
		mergeJSON(t, `{"executor_id":{"value":"e"},`+fields+`}`, e)
		refused(e, "", says)
	}
	for i, says := range []string{"less CPUs", "less memory", "no disk"} {
		e := cluster.DefaultExecutor("e")
		e.Resources = slices.Delete(e.Resources, i, i+1)
		refused(e, "", says)
	}
}

func refusesOffers(t *testing.T, c *cluster.Cluster) {
	f := cluster.Subscribe(t, c, cluster.With(func(i *mesos.FrameworkInfo) { i.Capabilities = nil }))
	defer f.Teardown()
	o := f.Offer(nil)
	thief := cluster.Subscribe(t, c)
	acceptAll(thief, cluster.Sleeper("stolen"), o)
	endsBecause(thief, "stolen", "DROPPED", mesos.TaskStatus_REASON_INVALID_OFFERS)
	askAbout(thief, "stolen")
	thief.Await("stolen", mesos.TaskState_TASK_GONE)
	thief.Teardown()
	acceptAll(f, cluster.Sleeper("twice"), o, o)
	failsWith(f, "twice", mesos.TaskStatus_REASON_INVALID_OFFERS, "Duplicate offer")
	acceptAll(f, cluster.Sleeper("stale"), o)
	endsBecause(f, "stale", "LOST", mesos.TaskStatus_REASON_INVALID_OFFERS)
	f.MustSend(&scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: &scheduler.Call_Message{
		AgentId: o.GetAgentId(), ExecutorId: &mesos.ExecutorID{Value: new("nope")}, Data: []byte("hello"),
	}})
	mustPrint(t, c.Mezzo("metrics", "invalid_framework"), `^VALUE +NAME\n1 +master/invalid_framework_to_executor_messages\n$`)
}

func limitsRates(t *testing.T, c *cluster.Cluster) {
	began, steady := time.Now(), cluster.Subscribe(t, c, ofPrincipal("steady"))
	for range 10 {
		steady.Suppress()
	}
	steady.Teardown()
	if took := time.Since(began); took < 200*time.Millisecond {
		t.Errorf("12 calls took only %s", took)
	}
	// SUBSCRIBE is this hour's call. One more can wait.
	slow, answers := cluster.Subscribe(t, c, ofPrincipal("slow"), failoverTimeout(0)), make(chan error, 2)
	for range 2 {
		go func() {
			resp, err := slow.Post(t.Context(), &scheduler.Call{FrameworkId: slow.ID, Type: scheduler.Call_REVIVE.Enum()}, slow.Stream)
			if err == nil {
				err = cluster.Refusal("REVIVE", resp)
			}
			answers <- err
		}()
	}
	if err := <-answers; !strings.Contains(err.Error(), "503 Message REVIVE dropped: capacity(1) exceeded") {
		t.Error(err)
	}
	cluster.Subscribe(t, c).Teardown() // others don't wait
}

// Each framework gets resources in the format that it understands, and can't mix offers of two roles.
func TestOfferFormats(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true, Resources: "cpus(eng):2;mem(eng):64;cpus(ops):2;mem(ops):64"})
	has := func(o *mesos.Offer, fields string) {
		t.Helper()
		want := &mesos.Resource{}
		mergeJSON(t, `{"name":"cpus","type":"SCALAR","scalar":{"value":2},`+fields+`}`, want)
		if !slices.ContainsFunc(o.GetResources(), func(r *mesos.Resource) bool { return proto.Equal(r, want) }) {
			t.Errorf("%v lacks %v", o, want)
		}
	}
	old := cluster.Subscribe(t, c, cluster.With(func(i *mesos.FrameworkInfo) { i.Role = new("eng") }))
	has(old.Offer(nil), `"role":"eng"`)
	old.Teardown()
	f := cluster.Subscribe(t, c, multiRole("eng/web", "ops"), cluster.Capable(mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT))
	o := f.Offer(inRole("eng/web"))
	has(o, `"allocation_info":{"role":"eng/web"},"reservations":[{"type":"STATIC","role":"eng"}]`)
	acceptAll(f, cluster.Sleeper("mixed"), o, f.Offer(inRole("ops")))
	failsWith(f, "mixed", mesos.TaskStatus_REASON_INVALID_OFFERS, "the same role")
}
