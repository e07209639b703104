package telemetry

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func open(t *testing.T, c LogConfig) (*Log, *strings.Builder) {
	t.Helper()
	stderr := &strings.Builder{}
	l, err := OpenLog(stderr, c)
	if err != nil {
		t.Fatal(err)
	}
	return l, stderr
}

// What a client sends may stand in a log line, and must not fill the disk.
func TestLogLinesAreShort(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("ä", 1_000_000)
	for _, format := range []string{"text", "json"} {
		l, out := open(t, LogConfig{Format: format})
		l.Info("refused", "name", long, slog.Any("error", errors.New(long)), "short", "x")
		if line := out.String(); len(line) > 3*longestText || strings.Count(line, "… (2000000 bytes)") != 2 || !strings.Contains(line, "x") {
			t.Errorf("%s: %d bytes, ending in %q", format, len(line), line[max(0, len(line)-100):])
		}
	}
}

func TestLevelGoesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, out := open(t, LogConfig{Level: "warn"})
		l.Level.Raise(Debug, time.Second)
		l.Level.Raise(Debug, time.Minute)
		time.Sleep(59 * time.Second)
		l.Debug("during")
		time.Sleep(time.Second)
		l.Info("after")
		if !strings.HasSuffix(out.String(), "msg=during\n") {
			t.Errorf("the log is %q", out)
		}
	})
}

func TestFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "new", "log")
	l, stderr := open(t, LogConfig{File: file, MaxSize: 1 << 20, MaxFiles: 1, Quiet: true})
	l.Close(errors.New("broken"))
	if text, _ := os.ReadFile(file); !strings.Contains(string(text), "error=broken") || stderr.Len() > 0 {
		t.Errorf("the file has %q, and standard error %q", text, stderr)
	}
	if _, err := OpenLog(stderr, LogConfig{File: filepath.Join(file, "log")}); err == nil {
		t.Error("a file that can't be made is accepted")
	}
}
