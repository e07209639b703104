//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// RulesOf returns the Rego example below a heading of a page in docs, as a file that can be added to the shipped policies.
func RulesOf(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Suite.Root, "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	rules := regexp.MustCompile("(?s)```rego\n(.*?)```").FindStringSubmatch(section)
	if rules == nil {
		t.Fatalf("%s has no rules below %q", page, heading)
	}
	return "package mezzo.authz\n\n" + rules[1]
}
