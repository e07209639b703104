package master

import (
	"slices"
	"testing"
)

func TestPrincipalWithMostCompletedFrameworksLosesItsOldest(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxCompletedFrameworks = 3 })
	complete := func(principal string) string {
		_, id := r.subscribe(of(principal, ""))
		r.step(Teardown{Framework: id})
		return id
	}
	check := func(want ...string) {
		t.Helper()
		var got []string
		for f := range r.m.State().CompletedFrameworks() {
			got = append(got, f.ID)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the completed frameworks are %v, want %v", got, want)
		}
	}
	web := complete("web")
	var batch []string
	for range 5 {
		batch = append(batch, complete("batch"))
	}
	check(web, batch[3], batch[4])
	anonymous := complete("")
	check(web, batch[4], anonymous)
	check(batch[4], anonymous, complete("ops")) // among equals, the oldest goes
}
