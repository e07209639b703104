package marathon

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
)

// stateWith returns a state in which some apps are deployed. Each has a service port, from 10000 up.
func stateWith(t *testing.T, ids ...string) *job.State {
	t.Helper()
	var change job.Change
	for n, id := range ids {
		d, err := parse(object{"id": id, "cmd": "x", "ports": []any{firstServicePort + n}}, nil)
		must(t, err)
		s, err := d.spec("*")
		must(t, err)
		must(t, s.Normalize())
		change.Jobs = append(change.Jobs, &job.Job{
			Name: s.Name, Versions: []*job.Version{{Number: 1, Revision: 1, Spec: s}}, Deployment: job.Deployment{Phase: job.Succeeded},
		})
	}
	return job.NewState().Apply(change)
}

// dryRun returns a request that is checked against a state, and not submitted.
func dryRun(s *job.State, method, id, body string) *call {
	r := httptest.NewRequest(method, "/?dryRun=true", strings.NewReader(body))
	return &call{server: &server{team: &scheduler.Team{Role: "*"}}, request: r, query: r.URL.Query(), guard: lenient{}, state: s, whole: s, id: id, header: http.Header{}}
}

// lenient allows every dry run.
type lenient struct{ guard }

func (lenient) Check(context.Context, access.Change) error { return nil }

// The lists in a group's description replace those of the group. The other apps stay.
func TestGroupUpdates(t *testing.T) {
	t.Parallel()
	s := stateWith(t, "/other", "/shop/db/main", "/shop/web")
	const web = `{"id": "web", "cmd": "x", "ports": [0]`
	for body, want := range map[string]string{
		`{}`:                                  "[]",
		`{"apps": [` + web + `}]}`:            "[]",
		`{"apps": [` + web + `, "mem": 1}]}`:  "[{RestartApplication /shop/web}]",
		`{"apps": []}`:                        "[{StopApplication /shop/web}]",
		`{"groups": []}`:                      "[{StopApplication /shop/db/main}]",
		`{"groups": [{"id": "db"}]}`:          "[]",
		`{"scaleBy": 2}`:                      "[{ScaleApplication /shop/db/main} {ScaleApplication /shop/web}]",
		`{"apps": [{"id": "a", "cmd": "x"}]}`: "[{StopApplication /shop/web} {StartApplication /shop/a}]",

		`{"apps": [{"id": "db", "cmd": "x"}]}`:               "both an app and the group",
		`{"apps": [{"id": "db", "cmd": "x"}], "groups": []}`: "{StartApplication /shop/db}",
	} {
		if got := fmt.Sprint(dryRun(s, http.MethodPut, "/shop", body).updateGroup()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}

// Apps wait for those in the same deployment that they, or their groups, depend on. They keep their service ports, or get free ones.
func TestOrderAndServicePorts(t *testing.T) {
	t.Parallel()
	c, ch := dryRun(stateWith(t, "/old", "/shop/web"), http.MethodPut, "/shop", `{"dependencies": ["/old"],
		"apps": [{"id": "web", "cmd": "y", "ports": [0, 0], "dependencies": ["back"]}],
		"groups": [{"id": "back", "apps": [{"id": "a", "cmd": "x", "ports": [10002]}, {"id": "b", "cmd": "x", "dependencies": ["a"]}]}]}`), newChange()
	var u groupUpdate
	must(t, c.read(&u))
	must(t, c.addGroup(ch, c.id, &u, map[string]*groupUpdate{}))
	must(t, c.prepare(ch))
	got := each(ch.Jobs, func(s job.Spec) string {
		return fmt.Sprint(s.Name, s.After, each(ch.apps["/"+s.Name].servicePorts(), func(p *int) int { return *p }))
	})
	want := []string{"shop/back/a[] [10002]", "shop/back/b[shop/back/a] [10003]", "shop/web[shop/back/a shop/back/b] [10001 10004]"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Deleting a deployment with force unlocks only its own apps, even if the ID of another one is a prefix of its ID.
func TestAbandonedDeployment(t *testing.T) {
	t.Parallel()
	s := stateWith(t, "/early", "/late")
	s = s.Apply(job.Change{Notes: map[string]string{abandonedNote: "seed-12"}, Jobs: []*job.Job{
		{Name: "early", Deployment: job.Deployment{ID: "seed-1", Phase: job.Running}},
		{Name: "late", Deployment: job.Deployment{ID: "seed-12", Phase: job.Running}},
	}})
	for id, want := range map[string]string{"/early": "locked", "/late": "ScaleApplication"} {
		if got := fmt.Sprint(dryRun(s, http.MethodPut, id, `{"instances": 2}`).updateApp()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
	list, err := dryRun(s, http.MethodGet, "/", "").listDeployments()
	must(t, err)
	has(t, "the deployments", list, `[{"affectedApps":["/early"]`)
}

// A short request can bring in stored apps whose lists take ten times their size once they're decoded.
func TestChangeCountsItems(t *testing.T) {
	t.Parallel()
	d, err := parse(object{"cmd": "x", "acceptedResourceRoles": append(make([]string, 12_000), "*")}, nil)
	must(t, err)
	var change job.Change
	var updates []string
	for n := range 30 {
		d.ID = fmt.Sprint("/shop/", n)
		s, err := d.spec("*")
		must(t, err)
		change.Jobs = append(change.Jobs, &job.Job{Name: s.Name, Versions: []*job.Version{{Number: 1, Revision: 1, Spec: s}}})
		updates = append(updates, fmt.Sprintf(`{"id": %q, "instances": 2}`, d.ID))
	}
	s := job.NewState().Apply(change)
	_, scaled := dryRun(s, http.MethodPut, "/shop", `{"scaleBy": 2}`).updateGroup()
	_, updated := dryRun(s, http.MethodPut, "/", "["+strings.Join(updates, ",")+"]").updateApps()
	for _, err := range []error{scaled, updated} {
		if err == nil || !strings.Contains(fmt.Sprint(refusalOf(err).Details), "too large") {
			t.Errorf("got the error %v, want one about the size", err)
		}
	}
}

// Each label also becomes a variable, so apps can fit into a change although their jobs are far too large for a submission.
func TestChangeStopsOnceItsJobsAreTooLarge(t *testing.T) {
	t.Parallel()
	const apps = 120
	labels := object{}
	for n := range 1000 {
		labels[fmt.Sprintf("%x", n)] = ""
	}
	ch := newChange()
	for n := range apps {
		must(t, ch.add(fmt.Sprint("/a", n), object{"cmd": "x", "labels": labels}, nil))
	}
	err := dryRun(job.NewState(), http.MethodPut, "/", "").prepare(ch)
	if !errors.Is(err, job.ErrConflict) || len(ch.Jobs) == apps {
		t.Errorf("%d jobs were made, and the error is %v", len(ch.Jobs), err)
	}
}

// A request with the maximum number of ordinary apps still fits.
func TestChangeOfManyApps(t *testing.T) {
	t.Parallel()
	var apps []string
	for n := range maxChanged {
		apps = append(apps, fmt.Sprintf(`{"id": "a%d", "container": {"docker": {"image": "web"}}, "env": {"A": "1", "B": "2", "C": "3"},
			"labels": {"a": "1", "b": "2"}, "ports": [0, 0], "healthChecks": [{"path": "/"}], "readinessChecks": [{"portName": "port0"}]}`, n))
	}
	_, err := dryRun(job.NewState(), http.MethodPut, "/", "["+strings.Join(apps, ",")+"]").updateApps()
	must(t, err)
}
