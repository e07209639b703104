package marathon

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestWarningsHaveFullPaths(t *testing.T) {
	t.Parallel()
	c := dryRun(stateWith(t), http.MethodPut, "/shop", `{"groups": [{"id": "db", "color": 1}], "apps": [{"id": "web", "executor": "", "a\nb": 1,
		"labels": {"any": "key"}, "healthChecks": [{}, {"retries": 1}], "unreachableStrategy": {"soon": true},
		"container": {"forcePullImage": true, "docker": {"image": "i", "parameters": [{"key": "log-driver", "value": "syslog"}]}}}]}`)
	answer, err := c.updateGroup()
	must(t, err)
	got := each(answer.(object)["warnings"].([]warning), func(w warning) string { return w.ID + " " + w.Path })
	want := "/shop /groups/0/color, /shop/web /a\nb, /shop/web /container/forcePullImage, /shop/web /executor, /shop/web /healthChecks/1/retries, " +
		"/shop/web /container/docker/parameters/0, /shop/web /unreachableStrategy/soon"
	if strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := c.header.Values("Warning"); len(got) != 7 || got[1] != `299 - "/shop/web: /a\nb: the field is ignored"` {
		t.Errorf("the headers are %q", got)
	}
}

func TestDryRunNeedsSecrets(t *testing.T) {
	t.Parallel()
	_, err := dryRun(stateWith(t), http.MethodPut, "/web", `{"cmd": "x", "env": {"A": {"secret": "s"}}, "secrets": {"s": {"source": "key"}}}`).updateApp()
	if err == nil || refusalOf(err).Details[0]["path"] != "/secrets" {
		t.Errorf("got %v, want a refusal for secrets", err)
	}
}

// stateWithVersions returns a state with one job, which has a version for each spec.
func stateWithVersions(t *testing.T, specs ...job.Spec) *job.State {
	t.Helper()
	j := &job.Job{Name: specs[0].Name, Deployment: job.Deployment{Phase: job.Succeeded}}
	for n, s := range specs {
		must(t, s.Normalize())
		j.Versions = append(j.Versions, &job.Version{Number: n + 1, Revision: n + 1, Spec: s, Time: time.Unix(int64(n+1), 0)})
	}
	return job.NewState().Apply(job.Change{Jobs: []*job.Job{j}})
}

func TestScalingKeepsTasksOfEarlierRelease(t *testing.T) {
	t.Parallel()
	const volume = `{"containerPath": "/%s", "external": {"name": "v", "provider": "dvdi", "options": {"dvdi/driver": "d"}}}`
	for stored, updates := range map[string]map[string]string{
		// Mezzo's first release didn't give a default port to a bridge-mode app without port mappings.
		`"networks": [{"mode": "container/bridge"}]`: {
			`{"instances": 2}`: "ScaleApplication", `{"instances": 2, "args": []}`: "ScaleApplication", `{"cmd": "y"}`: "RestartApplication",
		},
		// Mezzo's first release let an app list the same volume twice. Such an app can still be scaled, but not given a new command.
		`"portDefinitions": [], "container": {"volumes": [` + fmt.Sprintf(volume, "a") + "," + fmt.Sprintf(volume, "b") + `]}`: {
			`{"instances": 0}`: "ScaleApplication", `{"cmd": "y"}`: "not valid",
		},
	} {
		state := stateWithVersions(t, job.Spec{
			Name: "web", Task: job.Task{Command: "x", Networks: []string{"bridge"}}, Meta: map[string]string{job.AppKey: `{"cmd": "x", ` + stored + `}`},
		})
		for body, want := range updates {
			if got := fmt.Sprint(dryRun(state, http.MethodPut, "/web", body).updateApp()); !strings.Contains(got, want) {
				t.Errorf("%s, then %s: got %s, want %s", stored, body, got, want)
			}
		}
	}
}

func TestPodWithVersionOfPlainJob(t *testing.T) {
	t.Parallel()
	d, err := parsePod(object{"id": "/web", "containers": []any{object{"name": "c", "exec": object{"command": object{"shell": "x"}}}}})
	must(t, err)
	s, err := d.spec("*")
	must(t, err)
	state := stateWithVersions(t, job.Spec{Name: "web", Task: job.Task{Command: "x"}}, s)
	c := dryRun(state, http.MethodGet, "/web", "")
	c.item = stamp(state.Job("web").Versions[0].Time)
	_, err = c.getPodVersions(state.Job("web"))
	must(t, err)
}
