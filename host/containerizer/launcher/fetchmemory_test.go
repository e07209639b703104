package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/host/fetcher/memory"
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
		mib     memory.Limit
		covered bool
	}{
		"tiny":           {&container{spec: containerizer.Spec{Resources: mem("23.9")}}, 24, false},
		"small":          {&container{spec: containerizer.Spec{Resources: mem("32.5")}}, 32, true},
		"large":          {&container{spec: containerizer.Spec{Resources: mem("1000000")}}, 256, true},
		"own cgroups":    {&container{parent: executor, spec: containerizer.Spec{Task: "t", Resources: mem("64")}}, 64, true},
		"shared cgroups": {&container{parent: executor, spec: containerizer.Spec{Task: "t", Resources: mem("64"), ShareCgroups: true}}, 64, false},
		"no task":        {&container{parent: executor, spec: containerizer.Spec{Resources: mem("64")}}, 64, false},
		"no request":     {&container{parent: executor, spec: containerizer.Spec{ShareCgroups: true}}, 100, false},
	} {
		if limit, covered := fetchMemory(c.container); limit != c.mib<<20 || covered != c.covered {
			t.Errorf("%s: %d MiB, covered %v", name, limit>>20, covered)
		}
	}
}
