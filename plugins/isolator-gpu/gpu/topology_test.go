//go:build linux

package gpu

import (
	"fmt"
	"strings"
	"testing"
)

// islands returns a topology with one GPU for each letter. GPUs whose letters are in the same word have NVLinks to each other.
func islands(words string) (t Topology, all []string) {
	t, all = Topology{}, strings.Split(strings.ReplaceAll(words, " ", ""), "")
	for island := range strings.FieldsSeq(words) {
		for _, from := range strings.Split(island, "") {
			t[from] = map[string]int{}
			for _, to := range all {
				if t[from][to] = 1; strings.Contains(island, to) {
					t[from][to] = 1000
				}
			}
			delete(t[from], from)
		}
	}
	return t, all
}

func TestClosest(t *testing.T) {
	t.Parallel()
	const many = "abcdefgh ijklmnop qrstuvwx"
	for name, c := range map[string]struct {
		machine, free string
		n             int
		want          string
	}{
		"the first of equals":       {"abcd efgh", "abcdefgh", 2, "ab"},
		"within an island":          {"aceg bdfh", "abcdefgh", 4, "aceg"},
		"the island that has room":  {"abcd efgh", "cdefgh", 3, "efg"},
		"a whole island stays":      {"abcd efgh", "abcdgh", 2, "gh"},
		"also for a single GPU":     {"abcd efgh", "abcdefg", 1, "e"},
		"more than an island":       {"abcd efgh", "bcdefgh", 5, "befgh"},
		"a pair and another":        {"a b c de", "abcde", 3, "ade"},
		"all":                       {"ab cd", "abcd", 4, "abcd"},
		"too many to compare":       {many, "bcdefghjklmnopqrstuvwx", 8, "qrstuvwx"},
		"more than can be compared": {many, "abcdefghijklmnopqrstuvwx", 17, "abcdefghijklmnopq"},
	} {
		topology, _ := islands(c.machine)
		if got := strings.Join(topology.closest(strings.Split(c.free, ""), c.n), ""); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func BenchmarkClosest(b *testing.B) {
	for _, machine := range []string{"abcd efgh", "abcdefgh ijklmnop"} {
		t, free := islands(machine)
		b.Run(fmt.Sprint(len(free)/2, "of", len(free)), func(b *testing.B) {
			for b.Loop() {
				t.closest(free, len(free)/2)
			}
		})
	}
}
