//go:build linux

package apps

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/filetree"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

var firstTree = flag.Uint64("tree", 1, "the seed of the first random tree in TestRandomTreesSurviveEveryCopy")

// Each tree's holes are larger than its volume, so a copy that fills them fails.
func TestRandomTreesSurviveEveryCopy(t *testing.T) {
	t.Parallel()
	trees, seeds := t.TempDir(), []uint64{*firstTree, *firstTree + 1}
	folder := func(seed uint64, step string) string { return filepath.Join(trees, fmt.Sprint(seed), step) }
	for _, seed := range seeds {
		check(t, os.MkdirAll(folder(seed, "original"), 0o700))
		check(t, filetree.Generate(folder(seed, "original"), seed, 200))
	}
	lan.RunMachines(t, withRestic(t), fmt.Sprintf("trees=%q; cluster 2; teams shop", trees)+volumesPrelude+lan.Source(t, "testdata/copies.sh"))
	for _, seed := range seeds {
		for _, step := range []string{"move", "export", "import", "restore"} {
			if err := filetree.Compare(folder(seed, "original"), folder(seed, step)); err != nil {
				t.Errorf("the tree with the seed %d, after the %s: %v", seed, step, err)
			}
		}
	}
}

func TestCopiesFailWithoutTheirPeer(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), "cluster 2; teams shop"+volumesPrelude+notesJob+lan.Source(t, "testdata/cutoff.sh"),
		`export of shop_notes broke off: no answer for 30s`,
		`^copy shop_notes to m1: (no answer for 30s$|The master can't reach agent)`) // the master may be the first to give up
}
