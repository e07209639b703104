package clusternet

import (
	"testing"
)

func TestWhoReachesWhom(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to          string
		direct, forwarded bool
	}{
		{"", "", true, true},
		{"", "front", true, true},
		{"", "back/internal,front", true, true},
		{"", "back/internal", false, false},
		{"", "pr;sealed", false, false},
		{"front", "other", false, true},
		{"front", "back/internal", false, false},
		{"back/internal,front", "front", true, true},
		{"back/internal,front", "back/internal", true, true},
		{"back/internal", "back/internal,front", true, false},
		{"pr;sealed", "pr,prback/internal;sealed", true, true},
		{"pr;sealed", "front", false, false},
		{"pr;sealed", "", false, false},
	} {
		from, fromErr := ParsePrivate(c.from)
		to, toErr := ParsePrivate(c.to)
		if fromErr != nil || toErr != nil {
			t.Fatal(fromErr, toErr)
		}
		if from.Reaches(to) != c.direct || to.Reaches(from) != c.direct || from.ReachesForwarded(to) != c.forwarded {
			t.Errorf("%q to %q: want %v, and %v through a forwarded port", c.from, c.to, c.direct, c.forwarded)
		}
	}
}
