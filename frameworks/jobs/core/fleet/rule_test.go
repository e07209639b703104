package fleet

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A rule's description must be short, because the scheduler builds it every time it reviews the job. The description is
// also used as a map key for each agent that breaks the rule.
func TestRulesQuoteOnlyTheStartOfAValue(t *testing.T) {
	t.Parallel()
	rules := new(patterns).compile([]job.Constraint{{Attribute: "rack", Is: strings.Repeat("x", 60_000)}})
	if n := len(rules[0].broken); n > job.MaxMessage {
		t.Errorf("the description has %d bytes", n)
	}
}

// The cache's size estimate must cover character classes, which retain the parser's memory even if they reduce to one range.
func TestPatternsCountTheirMemory(t *testing.T) { //nolint:paralleltest // it measures the heap
	for _, text := range []string{
		"x[" + strings.Repeat(`\pC\PC`, 15) + "]", strings.Repeat(`x[\pC\PC]`, 15), `(?i)x[\pL\PL]`, "(?i)x[" + strings.Repeat(`\0-\777`, 70) + "]", strings.Repeat(`\pL`, 10),
	} {
		all, before := new(patterns), heapInUse()
		for i := range 20 {
			if all.get(job.Constraint{Like: fmt.Sprint(text, i)}).compiled == nil {
				t.Fatalf("%.40s isn't valid", text)
			}
		}
		if used := heapInUse() - before; used > all.size {
			t.Errorf("20 expressions like %.40s take %d bytes, but count as %d", text, used, all.size)
		}
	}
}

func heapInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second collection empties every sync.Pool
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc) //nolint:gosec // a test's heap size fits in an int
}
