package agentapi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// A directory is read in pages, so that few of its files are in memory at a time.
func TestListingIsReadInPages(t *testing.T) {
	t.Parallel()
	const pages = 3
	folder := t.TempDir()
	for i := range pages * pageSize {
		if err := os.Symlink("x", filepath.Join(folder, fmt.Sprint(i))); err != nil {
			t.Fatal(err)
		}
	}
	open := func() *listing {
		dir, err := os.Open(folder)
		if err != nil {
			t.Fatal(err)
		}
		return &listing{dir: dir, canceled: t.Context().Err, path: "/latest", owners: owners{names: map[string]string{}, mu: new(sync.Mutex)}}
	}
	l := open()
	defer l.close()
	for range l.each {
		break
	}
	if rest, err := l.dir.ReadDir(-1); err != nil || len(rest) != (pages-1)*pageSize {
		t.Errorf("after the first file, got %d unread files, %v; want %d", len(rest), err, (pages-1)*pageSize)
	}

	left := open()
	defer left.close()
	left.canceled = func() error { return context.Canceled }
	given := 0
	for range left.each {
		given++
	}
	if given != pageSize || !errors.Is(left.err, context.Canceled) {
		t.Errorf("after the client disconnected, got %d files, %v; want %d", given, left.err, pageSize)
	}

	again := open()
	defer again.close()
	var names []string
	for one := range again.each {
		names = append(names, one.path)
	}
	if !slices.IsSorted(names[:pageSize]) {
		t.Error("the first page isn't sorted")
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) != pages*pageSize || names[0] != "/latest/0" || again.err != nil {
		t.Errorf("got %d files, the first is %s, %v; want %d files", len(names), names[0], again.err, pages*pageSize)
	}
}
