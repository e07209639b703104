package marathon

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	teams "github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// preparedOnCluster applies a definition in a team whose default network is "cluster", and returns the jobs that would change.
func preparedOnCluster(t *testing.T, s *job.State, id, text string, read func(object) (*definition, error)) []job.Spec {
	t.Helper()
	c, ch := dryRun(s, http.MethodPut, id, text), newChange()
	team := &scheduler.Team{Role: "*", Shared: func() teams.Team { return teams.Team{DefaultNetwork: "cluster"} }}
	c.team = team
	var fields object
	must(t, c.read(&fields))
	must(t, ch.addParsed(id, fields, read))
	must(t, c.prepare(ch))
	for n := range ch.Jobs {
		must(t, ch.Jobs[n].ChooseNetwork(team.Site(), s.Job(id[1:])))
	}
	return ch.Jobs
}

func parseApp(fields object) (*definition, error) { return parse(fields, nil) }

func TestTeamsDefaultNetwork(t *testing.T) {
	t.Parallel()
	const container = `"containers": [{"name": "a", "resources": {"cpus": 1, "mem": 64}, "exec": {"command": {"shell": "x"}},
		"endpoints": [{"name": "http"}]}]`
	for _, c := range []struct {
		id, text string
		read     func(object) (*definition, error)
		want     string
	}{
		{"/new", `{"cmd": "x", "ports": [0, 0]}`, parseApp, "[cluster] 2"},
		{"/new", `{"container": {"docker": {"image": "i", "network": "BRIDGE", "portMappings": [{"containerPort": 80}]}}}`, parseApp, "[cluster] 1"},
		{"/new", `{"cmd": "x", "networks": [{"mode": "container"}]}`, parseApp, "[cluster] 0"},
		{"/new", `{"cmd": "x", "networks": [{"mode": "container", "name": "lan"}]}`, parseApp, "[lan] 0"},
		{"/new", `{"cmd": "x", "networks": [{"mode": "host"}]}`, parseApp, "[] 1"},
		{"/new", `{"container": {"docker": {"image": "i", "network": "HOST"}}}`, parseApp, "[] 1"},
		{"/old", `{"cmd": "y"}`, parseApp, "[] 1"},
		{"/new", `{` + container + `}`, parsePod, "[cluster] 1"},
		{"/new", `{"networks": [{"mode": "host"}], ` + container + `}`, parsePod, "[] 1"},
	} {
		spec := preparedOnCluster(t, stateWith(t, "/old"), c.id, c.text, c.read)[0]
		if got := fmt.Sprint(spec.Task.Networks, len(spec.Task.Ports)); got != c.want {
			t.Errorf("%s: got the networks and ports %s, want %s", c.text, got, c.want)
		}
	}
}

func TestAppStaysOnTeamsDefaultNetwork(t *testing.T) {
	t.Parallel()
	const file = `{"id": "/web", "cmd": "x", "ports": [0, 0]}`
	version := &job.Version{Number: 1, Revision: 1, Spec: preparedOnCluster(t, job.NewState(), "/web", file, parseApp)[0]}
	stored := &job.Job{Name: "web", Versions: []*job.Version{version}, Deployment: job.Deployment{Phase: job.Succeeded}}
	s := job.NewState().Apply(job.Change{Jobs: []*job.Job{stored}})
	for _, again := range []string{file, definitionOf(version).encode()} {
		if changed := preparedOnCluster(t, s, "/web", again, parseApp); len(changed) > 0 {
			t.Errorf("%s changes the app", again)
		}
	}
}
