package clusternet

import (
	"reflect"
	"testing"
)

func TestPrivateNetworksSurviveFormatting(t *testing.T) {
	t.Parallel()
	private := Private{Networks: []PrivateNetwork{{"a/internal;sealed, b", false}, {"back", true}}, Sealed: true}
	for _, routed := range [][]uint16{nil, {80, 81}} {
		labels := map[string]string{RoutedLabel: FormatRouted(routed)}
		private.AddTo(labels)
		private.AddTo(labels)
		got, err := ParseLabels(labels)
		if want := (Labels{Routed: routed, Private: private}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
		if _, err := parseList(labels[RoutedLabel], parsePort); err == nil {
			t.Errorf("a plugin that knows no private networks would accept %v", labels)
		}
	}
}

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
