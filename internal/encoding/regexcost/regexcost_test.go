package regexcost_test

import (
	"regexp/syntax"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/encoding/regexcost"
)

func nested(n int, before, core, after string) string {
	return strings.Repeat(before, n) + core + strings.Repeat(after, n)
}

// shapes are expressions, with how many of each the budget must have room for at least, and may have room for at most.
var shapes = map[string]struct {
	text        string
	least, most int
}{
	"ordinary":               {`(web|db)-[0-9]+\.example\.com`, 500, 1500},
	"without case":           {`(?i)zürich-(a|b)`, 50, 150},
	"a class":                {`(\p{Greek}|\p{Latin})+`, 10, 15},
	"a class without case":   {`(?i)\p{Greek}`, 1, 2},
	"many classes":           {"[" + strings.Repeat(`\pC\PC`, 15) + "]", 0, 1},
	"a class in many groups": {nested(20, "(?:", `[\p{Ll}\p{Cn}]`, `|\w|\s)`), 0, 2},
	"repeats in many groups": {nested(76, "(?:a|a{2}|", "a*ă", ")"), 0, 2},
	"ranges without case":    {"(?i)[" + strings.Repeat(`A-\777`, 160) + "]", 0, 2},
	"a list of hosts":        {strings.Repeat(`web-1\.example\.com|`, 10) + "db", 30, 160},
	"a shared beginning":     {strings.Repeat("a{4}", 9) + strings.Repeat("|"+strings.Repeat(".", 50), 19), 0, 2},
	"a wide range":           {`(?i)[B-\x{1e942}]`, 0, 0},
}

func TestBudget(t *testing.T) {
	t.Parallel()
	for name, s := range shapes {
		if n := regexcost.Budget / regexcost.Of(s.text); n < s.least || n > s.most {
			t.Errorf("%s: the budget has room for %d, want %d to %d", name, n, s.least, s.most)
		}
	}
}

// BenchmarkBudget parses as many copies of each shape as the budget has room for. None should take more than about 10 ms.
func BenchmarkBudget(b *testing.B) {
	for name, s := range shapes {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				for range regexcost.Budget / regexcost.Of(s.text) {
					if _, err := syntax.Parse(s.text, syntax.Perl); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
