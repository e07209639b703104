//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const rulesWithoutMarker = `package mezzo.authz
allow if input.subject.principal == "operator"
allow if input.action == "view_job"
deny contains "read-only" if { input.subject.principal == "web"; input.access == "write" }
deny contains "hidden" if { input.kind == "job"; input.object.name == "payroll" }
`

func aboutJobs(action authorizer.Action, names ...string) remoteauth.Question {
	q := remoteauth.Question{Action: action}
	for _, name := range names {
		q.Objects = append(q.Objects, map[string]any{"team": "web", "name": name, "membership": "member"})
	}
	return q
}

func TestAuthorizeJobs(t *testing.T) {
	t.Parallel()
	s := guarded(t)
	_, s.Plugins = hobbled(t)
	s.Policies = t.TempDir()
	cluster.Write(t, s.Policies, "site.rego", rulesWithoutMarker)
	c := cluster.Start(t, s)

	got := c.Authorize(webTeam, aboutJobs(authorizer.RunJob, "shop"))
	if got.GovernsJobs || got.Revision == "" || got.CacheSeconds != 0 || got.Decisions[0] != (remoteauth.Decision{Reason: "read-only"}) {
		t.Errorf("run_job without the marker: %+v", got)
	}
	got = c.Authorize(webTeam, aboutJobs(authorizer.ViewSecret, "password"))
	if !got.Decisions[0].Allowed || got.CacheSeconds == 0 {
		t.Errorf("view_secret without the marker: %+v", got)
	}
	many := aboutJobs(authorizer.ViewJob, append(slices.Repeat([]string{"shop"}, remoteauth.MaxObjects-1), "payroll")...)
	if d := c.Authorize(webTeam, many).Decisions; !d[0].Allowed || d[len(d)-1] != (remoteauth.Decision{Reason: "hidden"}) {
		t.Errorf("the first of many decisions is %+v, and the last %+v", d[0], d[len(d)-1])
	}
	filter := c.Authorize(webTeam, aboutJobs(authorizer.ViewJob)).Filter
	if filter == nil || !filter.Eval(authorizer.FieldsOf(many.Objects[0])) || filter.Eval(authorizer.FieldsOf(many.Objects[remoteauth.MaxObjects-1])) {
		t.Errorf("the filter is %+v", filter)
	}
	saysAll(t, c.Mezzo("status"), 0, "the policies don't govern jobs", "governs_jobs := true")
	if log := c.Master.Output(); strings.Contains(log, "msg=audit") {
		t.Errorf("questions have left audit records:\n%s", log)
	}

	cluster.Write(t, s.Policies, "marker.rego", "package mezzo.authz\ngoverns_jobs := true\n")
	cluster.Eventually(t, "the marker counts", func() error {
		if got := c.Authorize(webTeam, aboutJobs(authorizer.ViewSecret, "password")); !got.GovernsJobs || got.Decisions[0].Allowed {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
	if r := c.Mezzo("status"); r.Status != 0 || strings.Contains(r.Stdout, "govern") {
		t.Errorf("status with the marker: %s", r)
	}
	saysAll(t, c.Mezzo("policy", "explain", s.Policies, "--principal", "web", "--action", "view_job", "--team", "web", "--job", "payroll",
		"--membership", "member"), 0, "denied: hidden")

	t.Run("session", func(t *testing.T) { authorizeWithSession(t, c) })
	t.Run("bad input", func(t *testing.T) { authorizeBadInput(t, c) })

	process := readyAs(t, c, 0)
	back := hide(t, s.Plugins, "authorizer-opa")
	process.send(t, syscall.SIGKILL)
	cluster.Eventually(t, "the authorizer is missed", func() error {
		if got, err := c.Checker().Authorize(t.Context(), webTeam.Header()[1], aboutJobs(authorizer.RunJob, "shop")); !errors.Is(err, cluster.ErrUndecided) {
			return fmt.Errorf("got %+v and error %v", got, err) //nolint:errorlint // it may be nil
		}
		return nil
	})
	back()
	readyAs(t, c, process.PID)
}

// If an authorizer doesn't support job actions, it isn't asked about them, so team members keep their rights.
func TestAuthorizeWithVendorsAuthorizer(t *testing.T) {
	t.Parallel()
	s, _ := withPython(t)
	c := cluster.Start(t, s)
	if got := c.Authorize(webTeam, aboutJobs(authorizer.RunJob, "shop")); got.GovernsJobs || !got.Decisions[0].Allowed {
		t.Errorf("run_job: got %+v", got)
	}
	identity := remoteauth.Question{Action: authorizer.IssueIdentity, Objects: []map[string]any{{"audience": "vault"}}}
	if got := c.Authorize(webTeam, identity); got.Decisions[0].Allowed {
		t.Errorf("issue_identity: got %+v", got)
	}
	saysAll(t, c.Mezzo("status"), 0, "the policies don't govern jobs", "the authorizer python")
}

func authorizeWithSession(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	r := cluster.Ask(t, http.MethodPost, c.Address, remoteauth.SessionPath, "", nil, webTeam.Header()...)
	cookie, err := http.ParseSetCookie(r.Header.Get("Set-Cookie"))
	if err != nil {
		t.Fatalf("sign in: %v: %+v", err, r)
	}
	got, err := c.Checker().Authorize(t.Context(), "Mezzo-Session "+cookie.Value, aboutJobs(authorizer.StopJob, "shop"))
	if err != nil || got.Decisions[0].Reason != "read-only" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func authorizeBadInput(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	const framework = `"framework": {"name": "f", "user": "nobody"%s}, "tasks": [{"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": ""}}]`
	objects := func(list string) string { return `{"action": "view_job", "objects": [` + list + `]}` }
	for body, want := range map[string]int{
		``:                                      http.StatusBadRequest,
		`[]`:                                    http.StatusBadRequest,
		`{"action": "sing"}`:                    http.StatusBadRequest,
		`{"action": "view_task"}`:               http.StatusBadRequest,
		`{"action": "run_task"}`:                http.StatusBadRequest,
		`{"action": "run_task", "tasks": [{}]}`: http.StatusBadRequest,
		`{"action": "run_task", ` + fmt.Sprintf(framework, `, "principal": "operator"`) + `}`: http.StatusBadRequest,
		`{"action": "run_task", ` + fmt.Sprintf(framework, "") + `}`:                          http.StatusOK,
		objects(`null, {"name": null, "task": [[]]}`):                                         http.StatusOK,
		objects(`{"a": ` + strings.Repeat("[", 9000) + strings.Repeat("]", 9000) + `}`):       http.StatusBadRequest,
		objects(strings.Repeat("{},", remoteauth.MaxObjects) + "{}"):                          http.StatusRequestEntityTooLarge,
	} {
		if r := cluster.Ask(t, http.MethodPost, c.Address, remoteauth.AuthorizePath, "application/json", []byte(body), webTeam.Header()...); r.Status != want {
			t.Errorf("%.100s: got %d %.200s, want %d", body, r.Status, r.Body, want)
		}
	}
	if r := cluster.Ask(t, http.MethodPost, c.Address, remoteauth.AuthorizePath, "application/json", []byte(objects(""))); r.Status != http.StatusUnauthorized {
		t.Errorf("without credentials, got %d %s", r.Status, r.Body)
	}
}

const rulesForLaunches = `package mezzo.authz
allow if input.action != "issue_identity"
allow if { input.object.audience == "vault"; input.object.task.framework.principal == "web" }
deny contains "no root" if { input.action == "run_task"; input.object.user == "root"; input.object.user_scope == "machine" }
deny contains "no raw packets" if "CAP_NET_RAW" in input.object.capabilities
deny contains "not your namespace" if "namespace=db" in input.object.network_labels
`

// When a client asks whether a task is allowed, a denial has the same message that launching the task would fail with.
func TestAuthorizeLaunches(t *testing.T) {
	t.Parallel()
	s := guarded(t)
	s.Policies = t.TempDir()
	cluster.Write(t, s.Policies, "site.rego", rulesForLaunches)
	c := cluster.Start(t, s)
	f := cluster.Subscribe(t, c, as(webTeam, "web"))
	docker := func(parameters ...*mesos.Parameter) cluster.Change {
		return func(task *mesos.TaskInfo) {
			task.Container = &mesos.ContainerInfo{
				Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{Image: new("app"), Parameters: parameters},
			}
		}
	}
	labeled := func(task *mesos.TaskInfo) {
		task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{
			{Name: new("calico"), Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("namespace"), Value: new("db")}}}},
		}}
	}
	tasks := []*mesos.TaskInfo{
		cluster.Shell("plain", "true"),
		cluster.Shell("namespaced", "true", cluster.User("root"), docker()),
		cluster.Shell("root", "true", cluster.User("root")),
		cluster.Shell("raw", "true", docker(&mesos.Parameter{Key: new("cap-add"), Value: new("NET_RAW")})),
		cluster.Shell("labeled", "true", labeled),
	}
	got := c.Authorize(webTeam, remoteauth.Question{Action: authorizer.RunTask, Framework: f.Info, Tasks: tasks}).Decisions
	for i, want := range []string{"", "", "no root", "no raw packets", "not your namespace"} {
		if got[i].Allowed != (want == "") || !strings.Contains(got[i].Reason, want) {
			t.Fatalf("%s: got %+v, want %q", tasks[i].GetName(), got[i], want)
		}
		if want == "" {
			continue
		}
		f.Launch(tasks[i])
		if message := f.Await(tasks[i].GetTaskId().GetValue(), mesos.TaskState_TASK_ERROR).GetMessage(); message != got[i].Reason {
			t.Errorf("the launch fails with %q, but the answer was %q", message, got[i].Reason)
		}
	}

	executor := &mesos.ExecutorInfo{Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: new("pod")}}
	pod := remoteauth.Question{Action: authorizer.RunTask, Framework: f.Info, Executor: executor, Tasks: []*mesos.TaskInfo{tasks[0], tasks[2]}}
	if got := c.Authorize(webTeam, pod).Decisions; !got[0].Allowed || got[1].Allowed {
		t.Errorf("a pod: got %+v", got)
	}
	identities := remoteauth.Question{
		Action: authorizer.IssueIdentity, Framework: f.Info, Tasks: tasks[:1], Objects: []map[string]any{{"audience": "vault"}, {"audience": "aws"}},
	}
	if got := c.Authorize(webTeam, identities).Decisions; !got[0].Allowed || got[1].Allowed {
		t.Errorf("identities: got %+v", got)
	}
}
