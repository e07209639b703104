//go:build linux

// Package workloads tests common software with Mezzo's default settings. It runs PostgreSQL, Redis and nginx from images that
// mimic the official ones, and runs the same images on both Docker and Mezzo. Run `scripts/deps workloads` first.
// All tests share a network namespace of their own.
package workloads

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func TestMain(m *testing.M) {
	leak.OwnNetwork()
	cluster.Main(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return string(data)
}

// installed returns the first path that matches pattern, among the files unpacked by the script test/workloads/install.
func installed(t *testing.T, pattern string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	found, err := filepath.Glob(filepath.Join(cache, "mezzo-test", "workloads", pattern))
	if err != nil || len(found) == 0 {
		t.Fatalf("%s is missing: run scripts/deps workloads", pattern)
	}
	return found[0]
}

func contains(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s doesn't have %q:\n%s", what, part, text)
		}
	}
}
