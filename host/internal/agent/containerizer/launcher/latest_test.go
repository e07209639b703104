//go:build unix

package launcher

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// Removing an old sandbox never deletes the runs/latest link of a new sandbox, even if the link is created at the same moment.
func TestLatestSurvivesRemovalOfOldRun(t *testing.T) {
	t.Parallel()
	runs := filepath.Join(t.TempDir(), "runs")
	old, next := filepath.Join(runs, "old"), filepath.Join(runs, "next")
	must := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	must(os.Mkdir(runs, 0o755))
	for range 300 {
		must(linkLatest(old))
		var both sync.WaitGroup
		both.Go(func() { must(UnlinkLatest(old)) })
		both.Go(func() { must(linkLatest(next)) })
		both.Wait()
		if to, err := os.Readlink(filepath.Join(runs, "latest")); to != "next" {
			t.Fatalf("latest leads to %q: %v", to, err)
		}
	}
	must(UnlinkLatest(next))
	if left, err := os.ReadDir(runs); len(left) > 0 || err != nil {
		t.Errorf("%v is left: %v", left, err)
	}
}
