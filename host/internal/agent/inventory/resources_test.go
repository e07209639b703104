package inventory

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func parse(t *testing.T, text string) resource.Resources {
	t.Helper()
	r, err := resource.Parse(text, "*")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// gives returns an isolator that contributes resources, of which some may not work.
func gives(t *testing.T, isolator, resources string, unhealthy ...string) *agentIsolator {
	t.Helper()
	return &agentIsolator{name: isolator, contribution: contribution{
		Contributes: parse(t, resources), Unhealthy: parse(t, strings.Join(unhealthy, ";")),
	}}
}

func TestAgentResources(t *testing.T) {
	t.Parallel()
	const all = "cpus:2;mem:100;disk:200;ports:[1-2]"
	for name, c := range map[string]struct {
		configured, role string
		contributed      []*agentIsolator
		want             string
		err              []string
	}{
		"none": {configured: all, want: all},
		"two": {
			configured: all, contributed: []*agentIsolator{gives(t, "a", "gpus:1"), gives(t, "b", "slots:[1-3]")},
			want: all + ";gpus:1;slots:[1-3]",
		},
		"one is broken": {
			configured: all, contributed: []*agentIsolator{gives(t, "a", "gpus:4", "gpus:1")}, want: all + ";gpus:3",
		},
		"all are broken": {
			configured: "cpus:2;disk:200;ports:[1-2]", contributed: []*agentIsolator{gives(t, "a", "mem:4", "mem:4")}, want: "cpus:2;disk:200;ports:[1-2]",
		},
		"the default role": {
			configured: "cpus(*):2;mem(*):100;disk(*):200;ports(*):[1-2]", role: "ops", contributed: []*agentIsolator{gives(t, "a", "gpus:1")},
			want: all + ";gpus(ops):1",
		},
		"instead of what is found": {
			configured: "cpus:2;disk:200;ports:[1-2]", contributed: []*agentIsolator{gives(t, "a", "mem:7")}, want: "cpus:2;mem:7;disk:200;ports:[1-2]",
		},
		"nothing": {configured: "cpus:2;mem:100;disk:0; ports(*) :[]", want: "cpus:2;mem:100"},
		"nothing, in JSON": {
			configured: `[{"name":"cpus","type":"SCALAR","scalar":{"value":0}},{"name":"mem","type":"SCALAR","scalar":{"value":7}},
				{"name":"disk","type":"SCALAR","scalar":{"value":0}},{"name":"ports","type":"RANGES","ranges":{}}]`,
			want: "mem:7",
		},
		"configured, too": {configured: all, contributed: []*agentIsolator{gives(t, "a", "mem:7")}, err: []string{`isolator "a"`, "mem", "configuration (resources)"}},
		"twice": {
			configured: all, contributed: []*agentIsolator{gives(t, "a", "gpus:1"), gives(t, "b", "gpus:1")}, err: []string{`isolator "a"`, `isolator "b"`, "gpus"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := agentResources(c.configured, c.role, t.TempDir(), c.contributed)
			if len(c.err) == 0 {
				if err != nil || !got.Equal(parse(t, c.want)) {
					t.Errorf("got %s, %v; want %s", got, err, c.want)
				}
				return
			}
			for _, want := range c.err {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, which lacks %q", err, want)
				}
			}
		})
	}
}

// TestIgnoringFound: a machine may have been given more memory, and its GPUs may fail, but more GPUs are a change.
func TestIgnoringFound(t *testing.T) {
	t.Parallel()
	more, same := gives(t, "a", "gpus:2"), gives(t, "a", "gpus:2", "gpus:1")
	same.same = true
	for name, c := range map[string]struct {
		had, has    string
		configured  string
		contributed []*agentIsolator
		want        string
	}{
		"more memory":     {"cpus:2;mem:100", "cpus:2;mem:200", "", nil, "cpus:2;mem:100"},
		"more gpus":       {"cpus:2;gpus:1", "cpus:4;gpus:2", "", []*agentIsolator{more}, "cpus:2;gpus:2"},
		"a broken gpu":    {"cpus:2;gpus:2", "cpus:2;gpus:1", "", []*agentIsolator{same}, "cpus:2;gpus:2"},
		"no gpus":         {"cpus:2;gpus:1", "cpus:2", "", nil, "cpus:2"},
		"its own cpus":    {"cpus:2;mem:1", "cpus:4;mem:2", "", []*agentIsolator{gives(t, "a", "cpus:4")}, "cpus:4;mem:1"},
		"configured cpus": {"cpus:2;mem:1", "cpus:4;mem:2", "cpus(ops):4", nil, "cpus:4;mem:1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			list, err := ignoringFound(parse(t, c.had), parse(t, c.has), c.configured, c.contributed)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := wire.FromMesos(list); err != nil || !got.Equal(parse(t, c.want)) {
				t.Errorf("got %s, %v; want %s", got, err, c.want)
			}
		})
	}
}
