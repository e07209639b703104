package marathon

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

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

// The first release gave such an app no port.
func TestScalingKeepsTasksOfEarlierRelease(t *testing.T) {
	t.Parallel()
	s := job.Spec{
		Name: "web", Task: job.Task{Command: "x", Networks: []string{"bridge"}},
		Meta: map[string]string{job.AppKey: `{"cmd": "x", "networks": [{"mode": "container/bridge"}]}`},
	}
	must(t, s.Normalize())
	state := job.NewState().Apply(job.Change{Jobs: []*job.Job{{
		Name: s.Name, Versions: []*job.Version{{Number: 1, Revision: 1, Spec: s}}, Deployment: job.Deployment{Phase: job.Succeeded},
	}}})
	for body, want := range map[string]string{`{"instances": 2}`: "ScaleApplication", `{"cmd": "y"}`: "RestartApplication"} {
		if got := fmt.Sprint(dryRun(state, http.MethodPut, "/web", body).updateApp()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}
