package store

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestLargeEntries(t *testing.T) {
	t.Parallel()
	f, err := openFolder(Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer f.close()
	entry := func(index, term uint64, size int) *raft.Log {
		return &raft.Log{Index: index, Term: term, Data: bytes.Repeat([]byte{byte(10*index + term)}, size)}
	}
	const large = largeEntry + 1
	logs := []*raft.Log{entry(1, 1, large), entry(2, 1, large), entry(3, 1, 1), entry(4, 1, large), entry(5, 1, large)}
	must(t, f.db.BoltStore.StoreLog(logs[0])) // as an earlier release did
	must(t, f.db.StoreLogs(logs[1:]))
	must(t, f.db.DeleteRange(4, 5)) // another leader replaces them
	logs[3], logs[4] = entry(4, 2, large), entry(5, 2, 1)
	must(t, f.db.StoreLogs(logs[3:]))
	var got raft.Log
	for _, want := range logs {
		if err := f.db.GetLog(want.Index, &got); err != nil || len(got.Data) == 0 || !bytes.Equal(got.Data, want.Data) || len(got.Extensions) > 0 {
			t.Errorf("entry %d has changed: %v", want.Index, err)
		}
	}
	_, err = os.Stat(f.db.pathOf(logs[1]))
	must(t, err)
	must(t, f.db.StoreLog(entry(6, 2, 1)))
	must(t, f.db.DeleteRange(1, 5))
	if left, _ := filepath.Glob(filepath.Join(f.db.dir, "*entry*")); len(left) > 0 {
		t.Errorf("these files are left: %s", left)
	}
}
