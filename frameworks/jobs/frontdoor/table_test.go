package frontdoor

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// site maps team names to their states.
type site map[string]*job.State

// spec returns a service with routes such as shop.test/api.
func spec(t *testing.T, name string, routes ...string) job.Spec {
	t.Helper()
	s := job.Spec{Name: name, Task: job.Task{Command: "serve", Ports: []job.Port{{Name: "http"}}}}
	for _, r := range routes {
		host, path, _ := strings.Cut(r, "/")
		s.Routes = append(s.Routes, job.Route{Host: host, Path: "/" + path})
	}
	if err := s.Normalize(); err != nil {
		t.Fatal(err)
	}
	return s
}

// instance returns a ready instance of a job's current version.
func instance(j *job.Job, port int) *job.Instance {
	return &job.Instance{
		ID: fmt.Sprint(j.Name, ".", port), Job: j.Name, Revision: j.Current().Revision, Phase: job.Running, IP: "10.0.0.1",
		Ports: []job.BoundPort{{Name: "http", Number: port}},
	}
}

func (s site) run(t *testing.T, team, name string, routes []string, ports ...int) {
	t.Helper()
	s.deploy(team, spec(t, name, routes...), ports...)
}

// deploy adds a job with an instance for each port.
func (s site) deploy(team string, spec job.Spec, ports ...int) {
	j := &job.Job{Name: spec.Name, Stable: 1, Versions: []*job.Version{{Number: 1, Revision: 1, Spec: spec, Time: time.Unix(int64(len(s)), 0)}}}
	c := job.Change{Jobs: []*job.Job{j}}
	for _, port := range ports {
		c.Instances = append(c.Instances, instance(j, port))
	}
	s[team] = cmp.Or(s[team], job.NewState()).Apply(c)
}

// change edits a job, and stores the instances that edit returns.
func (s site) change(team, name string, edit func(*job.Job) []*job.Instance) {
	j := *s[team].Job(name)
	instances := edit(&j)
	s[team] = s[team].Apply(job.Change{Jobs: []*job.Job{&j}, Instances: instances})
}

// install adds a front door that has the current routes.
func (s site) install(t *testing.T) {
	t.Helper()
	door := job.Spec{Name: "ingress", Task: job.Task{FrontDoor: &job.FrontDoor{HTTPPort: 8000}}}
	if err := door.Normalize(); err != nil {
		t.Fatal(err)
	}
	s.deploy("ops", door)
	s.render()
	s.deliver()
}

func (s site) render() {
	table := New(s, nil)
	s.change("ops", "ingress", func(j *job.Job) []*job.Instance {
		r := &job.Rendering{Revision: 1, Generation: cmp.Or(j.Rendering(1), &job.Rendering{}).Generation + 1}
		for _, f := range j.Spec().Task.Templates() {
			r.Files = append(r.Files, job.RenderedFile{Path: f.Path, Content: table.File(j.Spec().Task.FrontDoor, f.Path), Since: r.Generation})
		}
		j.Renderings = []*job.Rendering{r}
		return nil
	})
}

func (s site) deliver() {
	s.change("ops", "ingress", func(j *job.Job) []*job.Instance {
		i := instance(j, 0)
		i.Templated.Delivered = j.Rendering(1).Generation
		return []*job.Instance{i}
	})
}

func TestConflicts(t *testing.T) {
	t.Parallel()
	s := site{}
	s.run(t, "shop", "web", []string{"shop.test", "shop.test/api"})
	s.run(t, "shop", "stopped", []string{"stopped.test"})
	s.change("shop", "stopped", func(j *job.Job) []*job.Instance { j.Stopped = true; return nil })
	s.run(t, "shop", "moving", []string{"before.test"})
	s.change("shop", "moving", func(j *job.Job) []*job.Instance {
		j.Versions = append(j.Versions, &job.Version{Number: 2, Revision: 1, Spec: spec(t, "moving", "after.test")})
		return nil
	})
	for _, c := range []struct {
		team string
		jobs []job.Spec
		want string
	}{
		{"shop", []job.Spec{spec(t, "web", "shop.test")}, ""},
		{"other", []job.Spec{spec(t, "web", "shop.test/apix", "stopped.test")}, ""},
		{"other", []job.Spec{spec(t, "web", "SHOP.test./api/")}, "the route shop.test/api belongs to another team"},
		{"other", []job.Spec{spec(t, "web", "before.test")}, "another team"}, // the update may yet be rolled back
		{"shop", []job.Spec{spec(t, "new", "shop.test")}, "belongs to the job web"},
		{"shop", []job.Spec{spec(t, "new", "shop.test"), spec(t, "web")}, ""},
		{"shop", []job.Spec{spec(t, "new", "shop.test"), spec(t, "web", "shop.test")}, "belongs to the job new"},
	} {
		err := Conflict(Routes(s), c.team, job.Submission{Jobs: c.jobs})
		if errors.Is(err, job.ErrConflict) != (c.want != "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s, %v: got %v, want %q", c.team, c.jobs[0].Routes, err, c.want)
		}
	}
}

// While a job is stopped, another team may take its route. When the job runs again, the other team must keep the route,
// even though the job's stable version still lists it.
func TestResumedJobDoesNotTakeARouteBack(t *testing.T) {
	t.Parallel()
	s := site{}
	s.run(t, "first", "web", []string{"shop.test"})
	s.run(t, "second", "web", []string{"shop.test"})
	s.change("first", "web", func(j *job.Job) []*job.Instance { j.Resumed = time.Unix(100, 0); return nil })
	if routes := Routes(s); len(routes) != 1 || routes[0].Team != "second" {
		t.Errorf("got %+v", routes)
	}
	if got := New(s, nil).Status("first", "web")[0].Problem; got != "it belongs to another team" {
		t.Error(got)
	}
}

func TestStatus(t *testing.T) {
	t.Parallel()
	s := site{}
	expect := func(certificates Certificates, want string) {
		t.Helper()
		if got := fmt.Sprint(New(s, certificates).Status("shop", "web")); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	s.run(t, "shop", "web", []string{"shop.test/api"})
	expect(nil, "http://shop.test/api 0 no front door is installed")
	s.install(t)
	expect(nil, "http://shop.test:8000/api 0 no instance is ready")
	s.run(t, "shop", "web", []string{"shop.test/api"}, 1, 2)
	expect(func([]Route) TLS { return TLS{Certificates: map[string][]byte{"shop.test": {1}}} }, "https://shop.test/api 2 }")
	s.change("ops", "ingress", func(j *job.Job) []*job.Instance {
		i := instance(j, 0)
		i.Unmet = job.Ready
		return []*job.Instance{i}
	})
	expect(nil, "the front door has no ready instance")
}

func TestOldInstancesKeepTheirPort(t *testing.T) {
	t.Parallel()
	s, next := site{}, spec(t, "web", "shop.test", "new.test")
	s.run(t, "shop", "web", []string{"shop.test"}, 1000)
	next.Routes[0].Port, next.Routes[1].Port, next.Task.Routed = "80", "80", []string{"80"}
	s.change("shop", "web", func(j *job.Job) []*job.Instance {
		j.Versions = append(j.Versions, &job.Version{Number: 2, Revision: 2, Spec: next})
		updated, lying := instance(j, 1), instance(j, 2)
		updated.IP, lying.IP = "10.0.0.2", "127.0.0.1"
		return []*job.Instance{updated, lying}
	})
	got := fmt.Sprint(targetsOf(s["shop"], "web").servers(next.Routes[0]), targetsOf(s["shop"], "web").servers(next.Routes[1]))
	if got != "[10.0.0.1:1000 10.0.0.2:80] [10.0.0.2:80]" {
		t.Error(got)
	}
}

func TestTargetsAreKnownOnceDelivered(t *testing.T) {
	t.Parallel()
	s := site{}
	expect := func(want string) {
		t.Helper()
		addresses, known := Targets(s)
		if got := fmt.Sprint(slices.Collect(maps.Keys(addresses)), known); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	s.run(t, "shop", "web", []string{"shop.test"}, 1000)
	expect("[] true")
	s.install(t)
	s.change("shop", "web", func(j *job.Job) []*job.Instance {
		i := instance(j, 1000)
		i.Phase = job.Draining
		return []*job.Instance{i}
	})
	expect("[10.0.0.1] true")
	s.render()
	expect("[] false")
	s.deliver()
	expect("[] true")
}

func TestTeamThatFillsTheDoorsLosesOnlyItsOwnRoutes(t *testing.T) {
	t.Parallel()
	s, ports := site{}, make([]int, 2*maxServers)
	for n := range ports {
		ports[n] = 10_000 + n
	}
	for n := range 2*job.DoorParts + 10 {
		s.run(t, "greedy", fmt.Sprint("web", n), []string{fmt.Sprintf("host%d.test", n)}, ports...)
	}
	s.run(t, "modest", "web", []string{"modest.test"}, ports...)
	table := New(s, nil)
	if len(table.omitted) == 0 || table.omitted[jobID{"modest", "web"}] {
		t.Errorf("left out: %v", table.omitted)
	}
	for path, part := range table.parts {
		if len(part) > job.MaxDoorPart {
			t.Errorf("%s has %d bytes", path, len(part))
		}
	}
	if !slices.Equal(New(s, nil).Tag, table.Tag) {
		t.Error("the same routes give other files")
	}
}
