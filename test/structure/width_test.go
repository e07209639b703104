package structure

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	// maxColumns is the width limit that CONTRIBUTING.md sets for new lines of Go. A tab counts as one column.
	maxColumns = 140
	// widthBaseline is the last commit without that limit. Its long lines may stay.
	widthBaseline = "5cd6f0c8"
)

var (
	generatedGo = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)
	// spaceOrQualifier matches what changes in a line when gofmt aligns it again, or when a package that it uses gets another name.
	spaceOrQualifier = regexp.MustCompile(`\s+|\b[a-z][a-z0-9]*\.\b`)
)

// A long line is allowed if it appears in any Go file of the widthBaseline commit, so old code can move without being wrapped.
func TestNewLinesAreShort(t *testing.T) {
	t.Parallel()
	old := longLinesOfBaseline(t)
	for _, file := range repositoryFiles(t) {
		if path.Ext(file) != ".go" {
			continue
		}
		text := textOf(t, file)
		for i, line := range strings.Split(text, "\n") {
			columns := utf8.RuneCountInString(line)
			if columns > maxColumns && !old[lineKey(line)] && !generatedGo.MatchString(text) {
				t.Errorf("%s:%d has %d columns, and a new or changed line may have %d", file, i+1, columns, maxColumns)
			}
		}
	}
}

// longLinesOfBaseline returns the set of long lines in the widthBaseline commit, normalized by lineKey.
func longLinesOfBaseline(t *testing.T) map[string]bool {
	t.Helper()
	longLine := fmt.Sprintf("^.{%d}", maxColumns+1)
	out, err := runGit(t, "grep", "-h", "--no-line-number", "--no-color", "--extended-regexp", longLine, widthBaseline, "--", "*.go")
	if err != nil {
		t.Fatalf("%v (in a shallow clone, run git fetch --unshallow)", err)
	}
	keys := map[string]bool{}
	for line := range strings.Lines(out) {
		keys[lineKey(line)] = true
	}
	return keys
}

func lineKey(line string) string { return spaceOrQualifier.ReplaceAllString(line, "") }
