package master

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An agent can report any use, so sums can overflow, and frameworks can have the same port.
func TestUpdateFreeIsLikeTakingEachUse(t *testing.T) {
	t.Parallel()
	parts := []resource.Resources{{}, sharedVolume(t, "v"), sharedVolume(t, "lost")}
	for _, text := range []string{"cpus:1", "cpus:2", "mem:5000000000000000", "ports:[1-2]", "ports:[2-3]", "ports:[9-9]", "disks:{a}", "disks:{a,b}"} {
		parts = append(parts, mustParse(text))
	}
	total := sumOf(mustParse("cpus:4;mem:6000000000000000;ports:[1-5];disks:{a,b}"), sharedVolume(t, "v"))
	rapid.Check(t, func(t *rapid.T) {
		part := func() resource.Resources {
			return rapid.SampledFrom(parts).Draw(t, "part").Allocate(rapid.SampledFrom([]string{"eng", "eng/web"}).Draw(t, "role"))
		}
		got, want := &Agent{Total: total}, &Agent{Free: total}
		for n := range rapid.IntRange(0, 5).Draw(t, "frameworks") {
			u := Use{Framework: fmt.Sprint(n), Used: part(), Offered: part()}
			got.Uses = append(got.Uses, u)
			want.take(u.Used)
			want.take(u.Offered)
		}
		if got.updateFree(); !got.Free.Equal(want.Free) || got.overcommitted != want.overcommitted {
			t.Fatalf("%s is free and overcommitted is %v, want %s and %v", got.Free, got.overcommitted, want.Free, want.overcommitted)
		}
	})
}
