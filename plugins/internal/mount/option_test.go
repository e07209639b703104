//go:build linux

package mount

import (
	"regexp"
	"strings"
	"testing"
)

func TestWithName(t *testing.T) {
	t.Parallel()
	for name, valid := range map[string]bool{
		"web-logs.2": true, "東京": true, strings.Repeat("x", 255): true,
		"": false, "-o": false, "a,b": false, "a\n": false, strings.Repeat("x", 256): false, strings.Repeat("東", 86): false,
	} {
		if got, err := WithName("teams/{name}", name); (err == nil) != valid || valid && got != "teams/"+name {
			t.Errorf("%q: got %q, %v", name, got, err)
		}
	}
}

// Every volume plugin compiles the expression when it starts, and keeps the result.
func TestPlainNameIsSmall(t *testing.T) { //nolint:paralleltest // it counts allocations
	if n := testing.AllocsPerRun(1, func() { regexp.MustCompile(plainName.String()) }); n > 200 {
		t.Errorf("compiling it takes %v allocations, want at most 200", n)
	}
}
