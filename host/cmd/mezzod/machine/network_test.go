package machine

import (
	"testing"
)

func TestTasksAreNotOfferedTheDaemonsPorts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		port      int
		resources string
		refused   bool
	}{
		{5050, "", false}, {30992, "cpus:1", false}, {30994, "cpus:1", true}, {32000, "", true}, {32001, "", false},
		{5050, "ports:[53-53,5058-6000]", false}, {5050, "ports:[1-65535]", true}, {5050, "ports(web):[5057-5057]", true},
		{31000, "ports:[20000-21000]", false}, {5050, "ports:[1-2];lanes:[5000-6000]", false},
		{5050, `[{"name":"ports","type":"RANGES","ranges":{"range":[{"begin":5000,"end":5050}]}}]`, true},
	} {
		err := checkOfferedPorts(&record{Settings: Settings{Port: c.port, Resources: c.resources}})
		if (err != nil) != c.refused {
			t.Errorf("--port %d --resources %q: got %v", c.port, c.resources, err)
		}
	}
}
