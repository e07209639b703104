package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestFetchMemory(t *testing.T) {
	t.Parallel()
	mem := func(amount string) resource.Resources {
		r, err := resource.Parse("mem:"+amount, "*")
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	executor := &container{spec: containerizer.Spec{Resources: mem("100")}}
	for name, c := range map[string]struct {
		*container
		inCgroups bool
		mib       memory.Limit
		covered   bool
	}{
		"tiny":           {&container{spec: containerizer.Spec{Resources: mem("23.9")}}, false, 24, false},
		"small":          {&container{spec: containerizer.Spec{Resources: mem("32.5")}}, false, 32, true},
		"large":          {&container{spec: containerizer.Spec{Resources: mem("1000000")}}, false, 256, true},
		"own cgroups":    {&container{parent: executor, spec: containerizer.Spec{Task: "t", Resources: mem("64")}}, false, 64, true},
		"shared cgroups": {&container{parent: executor, spec: containerizer.Spec{Task: "t", Resources: mem("64"), ShareCgroups: true}}, false, 24, false},
		"in the cgroups": {&container{parent: executor, spec: containerizer.Spec{Task: "t", Resources: mem("64"), ShareCgroups: true}}, true, 64, true},
		"no task":        {&container{parent: executor, spec: containerizer.Spec{Resources: mem("64")}}, false, 24, false},
		"no request":     {&container{parent: executor, spec: containerizer.Spec{ShareCgroups: true}}, true, 24, false},
	} {
		if limit, covered := fetchMemory(c.container, c.inCgroups); limit != c.mib<<20 || covered != c.covered {
			t.Errorf("%s: %d MiB, covered %v", name, limit>>20, covered)
		}
	}
}

// A site's program, such as Hadoop's client, would run a small group out of memory.
func TestProgramsStayOutsideOfGroups(t *testing.T) {
	t.Parallel()
	l := &Launcher{config: Config{Fetcher: fetcher.Config{Programs: map[string]string{"hdfs": "/bin/hdfs"}}}}
	group := &container{record: record{Covers: map[string][]string{"cgroups": {"/group"}}}}
	for uri, want := range map[string]int{"https://host/file": 1, "hdfs://host/file": 0} {
		c := &container{parent: group, spec: containerizer.Spec{ShareCgroups: true, URIs: []containerizer.URI{{Value: uri}}}}
		if got := l.fetchCgroups(c); len(got) != want {
			t.Errorf("%s is fetched in the cgroups %q", uri, got)
		}
	}
}
