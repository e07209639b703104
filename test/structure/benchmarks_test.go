package structure

import (
	"regexp"
	"strings"
	"testing"
)

// The benchmarks page gives current figures from an idle machine. It compares them with a peer, a paper or a limit, not with old commits.
func TestBenchmarksAreNoDiary(t *testing.T) {
	t.Parallel()
	rules := []struct {
		forbidden *regexp.Regexp
		advice    string
	}{
		{regexp.MustCompile(`\b[0-9a-f]{7,40}\b`), "don't compare with a commit (if this is a number, write it with commas)"},
		{regexp.MustCompile(`(?i)\btarget`), "compare with a peer, a paper or a limit, not with a goal of our own"},
		{regexp.MustCompile(`(?i)\bload\s+average`), "measure again on an idle machine"},
	}
	const page = "docs/benchmarks.md"
	text := textOf(t, page)
	for _, rule := range rules {
		for _, at := range rule.forbidden.FindAllStringIndex(text, -1) {
			line := 1 + strings.Count(text[:at[0]], "\n")
			t.Errorf("%s:%d has %q: %s", page, line, text[at[0]:at[1]], rule.advice)
		}
	}
}
