package reread

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFollowsChanges(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "number")
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		load := func() (int, error) {
			data, _ := os.ReadFile(file)
			return strconv.Atoi(string(data))
		}
		if _, err := New(slog.Default(), load, file); err == nil {
			t.Fatal("the first load's error is lost")
		}
		write := func(text string) {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("1")
		v, err := New(slog.New(slog.NewTextHandler(&log, nil)), load, file)
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			text string
			want int
		}{{"2", 2}, {"broken", 2}, {"broken", 2}, {"3", 3}} {
			write(step.text)
			time.Sleep(every)
			if got := v.Get(); got != step.want {
				t.Errorf("with %q in the file, got %d, want %d", step.text, got, step.want)
			}
		}
		if strings.Count(log.String(), "rejected") != 1 || strings.Count(log.String(), "loaded") != 2 {
			t.Errorf("the log has:\n%s", &log)
		}
	})
}
