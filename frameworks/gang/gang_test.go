package gang

import (
	"fmt"
	"testing"
	"time"
)

func TestArrange(t *testing.T) {
	t.Parallel()
	places := []Place[string]{{"a", 2, "x"}, {"b", 8, "x"}, {"c", 4, "x"}, {"d", 3, "y"}, {"e", 3, "y"}}
	for n, want := range map[int]string{2: "[de acb]", 4: "[de cba]", 7: "[bca]", 10: "[bac]", 99: "[bca]"} {
		var got []string
		for _, group := range Arrange(places, n) {
			names := ""
			for _, p := range group {
				names += p.Agent
			}
			got = append(got, names)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%d members: got %v, want %s", n, got, want)
		}
	}
}

func TestHold(t *testing.T) {
	t.Parallel()
	var h Hold
	got := ""
	for second := range 12 {
		if second == 4 || second == 7 { // call Stop once during a pause, and once during a hold
			h.Stop()
		}
		got += map[bool]string{true: "H", false: "-"}[h.Keeps(time.Unix(int64(second), 0), 0.5)]
	}
	if got != "HHH---HHHH--" {
		t.Error(got)
	}
}
