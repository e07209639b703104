package job

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// chosen parses a JSON spec, and returns it as the scheduler would store it. It runs each step twice, to check that a repeat is harmless.
func chosen(text string, site Site, stored *Job) (s Spec, _ error) {
	if err := json.Unmarshal([]byte(`{"name": "web", `+text+`}`), &s); err != nil {
		return s, err
	}
	for range 2 {
		if err := s.Normalize(); err != nil {
			return s, err
		}
		if err := s.ChooseNetwork(site, stored); err != nil {
			return s, err
		}
	}
	return s, nil
}

func TestDefaultNetwork(t *testing.T) {
	t.Parallel()
	const image, onHost = `"task": {"image": "i"}`, `"task": {"image": "i", "networks": ["host"]}`
	for _, c := range []struct{ stored, spec, want string }{
		{"", image, "[cluster]"},
		{"", onHost, "[]"},
		{"", `"task": {"command": "x"}`, "[]"},
		{"", `"task": {"image": "i", "networks": ["bridge"]}`, "[bridge]"},
		{"", `"task": {"image": "i", "docker_parameters": ["net=host"]}`, "[]"},
		{"", `"meta": {"marathon": "{}"}, ` + image, "[]"},
		{"", `"constraint": [{"attribute": "os", "is": "windows"}], ` + image, "[]"},
		{"", `"constraint": [{"attribute": "os", "like": "win.*"}], ` + image, "[]"},
		{"", `"constraint": [{"attribute": "os", "unlike": "windows"}], ` + image, "[cluster]"},
		{image, image, "[]"},
		{image, `"task": {"image": "i", "networks": ["cluster"]}`, "[cluster]"},
		{onHost, image, "[cluster]"},
		{"", `"task": {"image": "i", "networks": ["host", "bridge"]}`, `"host" doesn't go with`},
		{"", `"task": {"image": "i", "networks": ["cluster", "bridge"]}`, `"cluster" doesn't go with`},
		{"", `"task": {"image": "i", "port": [{"name": "p", "to": 80}]}`, "[cluster]"},
		{image, `"task": {"image": "i", "port": [{"name": "p", "to": 80}]}`, "port.to needs networks"},
		{"", `"task": {"image": "i", "networks": ["host"], "port": [{"name": "p", "to": 80}]}`, "port.to needs networks"},
	} {
		var stored *Job
		if c.stored != "" { // the job was stored before the scheduler had a default network
			before, err := chosen(c.stored, Site{HasCluster: true}, nil)
			if err != nil {
				t.Fatal(err)
			}
			stored = &Job{Versions: []*Version{{Spec: before}}}
		}
		s, err := chosen(c.spec, Site{Default: "cluster"}, stored)
		if got := fmt.Sprint(cmp.Or[any](err, s.Task.Networks)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestSiteKeepsItsOwnNetworksNamedClusterAndHost(t *testing.T) {
	t.Parallel()
	plain, plugin := Site{}, Site{HasCluster: true}
	for _, c := range []struct {
		networks, want string
		storedAt       *Site
		site           Site
	}{
		{`"cluster"`, "[cluster] false", nil, plain},
		{`"cluster", "lan"`, "[cluster lan] false", &plain, plain},
		{`"host"`, "[host] false", nil, plain},
		{`"host", "lan"`, "[host lan] false", nil, plain},
		{`"host"`, "[host] false", &plain, Site{Default: "cluster"}},
		{`"cluster"`, "[cluster] false", nil, Site{Default: "lan"}},
		{`"cluster"`, "[cluster] true", nil, plugin},
		{`"cluster"`, "[cluster] true", &plugin, plain},
		{`"host"`, "[] false", nil, Site{Default: "host"}},
		{`"host"`, "[] false", &plugin, plain},
	} {
		text := `"task": {"image": "i", "networks": [` + c.networks + `]}`
		var stored *Job
		if c.storedAt != nil {
			before, err := chosen(text, *c.storedAt, nil)
			if err != nil {
				t.Fatal(err)
			}
			stored = &Job{Versions: []*Version{{Spec: before}}}
		}
		s, err := chosen(text, c.site, stored)
		if got := fmt.Sprint(s.Task.Networks, s.Task.OnCluster()); err != nil || got != c.want {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

func TestGangOnHostHasAPort(t *testing.T) {
	t.Parallel()
	s := Spec{Name: "train", Type: Batch, Gang: true, Task: Task{Image: "i", Networks: []string{"host"}}}
	if err := cmp.Or(s.Normalize(), s.ChooseNetwork(Site{Default: "cluster"}, nil)); err != nil || s.Task.PortIndex(GangPort) < 0 {
		t.Errorf("got %+v, %v", s.Task.Ports, err)
	}
}

func TestListenAppliesOnlyInANetwork(t *testing.T) {
	t.Parallel()
	for fallback, want := range map[string]Port{"": {Name: "p", Protocol: "tcp"}, "cluster": {Name: "p", Protocol: "tcp", To: 80, Listen: 80}} {
		s, err := chosen(`"task": {"image": "i", "port": [{"name": "p", "listen": 80}]}`, Site{Default: fallback}, nil)
		if err != nil || s.Task.Ports[0] != want {
			t.Errorf("with the default %q, got %+v, %v", fallback, s.Task.Ports, err)
		}
	}
}

func TestTeamsDefaultNetworkIsForAllJobs(t *testing.T) {
	t.Parallel()
	const command = `"task": {"command": "x"}`
	ours, earlier := Site{Default: "lan", TeamDefault: "cluster"}, Site{Default: "cluster"}
	before, err := chosen(command, earlier, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		site       Site
		stored     *Job
		spec, want string
	}{
		{ours, nil, command, "[cluster] true"},
		{ours, nil, `"task": {"image": "i"}`, "[cluster] true"},
		{ours, nil, `"task": {"command": "x", "hostname": "h", "port": [{"name": "p", "to": 80}]}`, "[cluster] true"},
		{ours, nil, `"task": {"command": "x", "networks": ["host"]}`, "[] false"},
		{ours, nil, `"constraint": [{"attribute": "os", "is": "windows"}], ` + command, "[] false"},
		{ours, &Job{Versions: []*Version{{Spec: before}}}, command, "[] false"},
		{Site{Default: "cluster", TeamDefault: "host"}, nil, `"task": {"image": "i"}`, "[] false"},
		{earlier, nil, `"task": {"command": "x", "hostname": "h"}`, "hostname needs networks"},
		{earlier, nil, `"task": {"command": "x", "port": [{"name": "p", "to": 80}]}`, "port.to needs networks"},
	} {
		s, err := chosen(c.spec, c.site, c.stored)
		if got := fmt.Sprint(s.Task.Networks, s.Task.OnCluster(), err); !strings.Contains(got, c.want) {
			t.Errorf("%s at %+v: got %s, want %s", c.spec, c.site, got, c.want)
		}
	}
}
