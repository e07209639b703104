package job

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// chosen returns a spec in JSON as the scheduler would store it. A client normalizes it first.
func chosen(text, fallback string, stored *Job) (s Spec, _ error) {
	if err := json.Unmarshal([]byte(`{"name": "web", `+text+`}`), &s); err != nil {
		return s, err
	}
	for range 2 {
		if err := s.Normalize(); err != nil {
			return s, err
		}
		if err := s.ChooseNetwork(fallback, stored); err != nil {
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
		if c.stored != "" { // from before the scheduler had a default
			before, err := chosen(c.stored, "", nil)
			if err != nil {
				t.Fatal(err)
			}
			stored = &Job{Versions: []*Version{{Spec: before}}}
		}
		s, err := chosen(c.spec, "cluster", stored)
		if got := fmt.Sprint(cmp.Or[any](err, s.Task.Networks)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestListenAppliesOnlyInANetwork(t *testing.T) {
	t.Parallel()
	for fallback, want := range map[string]Port{"": {Name: "p", Protocol: "tcp"}, "cluster": {Name: "p", Protocol: "tcp", To: 80, Listen: 80}} {
		s, err := chosen(`"task": {"image": "i", "port": [{"name": "p", "listen": 80}]}`, fallback, nil)
		if err != nil || s.Task.Ports[0] != want {
			t.Errorf("with the default %q, got %+v, %v", fallback, s.Task.Ports, err)
		}
	}
}
