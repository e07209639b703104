//go:build unix

package rotate

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
)

func newWriter(t *testing.T, size uint64) (_ *Writer, sandbox string) {
	t.Helper()
	sandbox = t.TempDir()
	w := &Writer{Name: "stdout", Size: size, Files: 1}
	var err error
	if w.Sandbox, err = unix.Open(sandbox, unix.O_DIRECTORY, 0); err != nil {
		t.Fatal(err)
	}
	if w.File, err = w.create("stdout"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		w.CloseTimes()
		_, _ = unix.Close(w.File), unix.Close(w.Sandbox)
	})
	return w, sandbox
}

// stamp is a mark's offset, and its milliseconds since the start of a test.
type stamp struct{ offset, ms int64 }

func expectMarks(t *testing.T, sandbox, name string, began time.Time, want ...stamp) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(sandbox, timemark.FileOf(name)))
	if err != nil {
		t.Fatal(err)
	}
	var got []stamp
	for r := bytes.NewReader(data); r.Len() > 0; {
		m := timemark.Read(r)
		got = append(got, stamp{m.Offset, m.Time.Sub(began).Milliseconds()})
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has the marks %v, want %v", name, got, want)
	}
}

func printAfter(t *testing.T, w *Writer, pause time.Duration, text string) {
	t.Helper()
	time.Sleep(pause)
	if _, err := w.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func TestMarksAreAtTheStartsOfLines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, sandbox := newWriter(t, 0)
		began := time.Now()
		printAfter(t, w, 0, "one\n")
		printAfter(t, w, 30*time.Millisecond, "two\n")
		printAfter(t, w, 30*time.Millisecond, "thr")
		printAfter(t, w, time.Second, "e")
		printAfter(t, w, time.Second, "e\nfour\n")
		expectMarks(t, sandbox, "stdout", began, stamp{0, 0}, stamp{8, 60}, stamp{14, 2060})
	})
}

func TestMarksFollowTheirFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, sandbox := newWriter(t, 8)
		began := time.Now()
		for _, line := range []string{"one\n", "two\n", "six\n", "ten\n", "red\n", "tan\n"} {
			printAfter(t, w, time.Second, line)
		}
		expectMarks(t, sandbox, "stdout.1", began, stamp{0, 3000}, stamp{4, 4000})
		expectMarks(t, sandbox, "stdout", began, stamp{0, 5000}, stamp{4, 6000})

		if err := os.Truncate(filepath.Join(sandbox, "stdout"), 0); err != nil {
			t.Fatal(err)
		}
		printAfter(t, w, time.Second, "new\n")
		expectMarks(t, sandbox, "stdout", began, stamp{0, 7000})
	})
}
