package logship

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

func TestPiecesHaveTheirTimes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var marks []byte
	for _, offset := range []int64{0, 8, 12, 20} {
		mark := timemark.Mark{Offset: offset, Time: time.Unix(offset+1, 0)}.Encode()
		marks = append(marks, mark[:]...)
	}
	if err := errors.Join(
		os.WriteFile(filepath.Join(dir, "stdout"), []byte("one\ntwo\nsix\nten\nred\ntan\n"), 0o600),
		os.WriteFile(filepath.Join(dir, timemark.FileOf("stdout")), marks, 0o600),
	); err != nil {
		t.Fatal(err)
	}
	at := position{Stream: logger.Stdout, Sent: 100}
	printed := func(offset, second int64) logger.Time {
		return logger.Time{Offset: offset, Printed: time.Unix(second, 0)}
	}
	for _, want := range [][]logger.Time{{printed(100, 1)}, {printed(108, 9), printed(112, 13)}, {printed(116, 13), printed(120, 21)}} {
		p, err := at.read(dir, make([]byte, 8))
		if err != nil || !slices.Equal(p.times, want) {
			t.Errorf("%q has the times %v (%v), want %v", p.data, p.times, err, want)
		}
		at = p.next
	}
}
