package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"
	"gopkg.in/natefinch/lumberjack.v2"
)

const (
	// Folder is the subfolder of data_dir that holds the audit files.
	Folder = "audit"
	// DefaultSize and MinSize are the default and the minimum total size of the files, in bytes.
	DefaultSize, MinSize = 256 << 20, 2 * filesEach << 20
	// filesEach is the maximum number of files in a series.
	filesEach = 8
	// Each day, a principal may write 1/sharesInSize of the files' total size. Any excess goes to separate overflow files.
	sharesInSize = 64
	// maxShares limits how many principals have a token bucket at a time.
	maxShares = 4096
	extension = ".jsonl"
)

// trail stores a daemon's records in two series of rotated files: regular and overflow. A token bucket limits how many bytes each
// principal writes to the regular series. The excess goes to overflow, so a flood is still recorded but can't evict regular records.
//
// Each record is one write, without fsync. Records survive a daemon crash, but a machine crash may lose the last few seconds.
type trail struct {
	daemon Daemon
	log    *slog.Logger
	// share is the capacity of each principal's token bucket, and also its daily refill, in bytes.
	share int

	mu                sync.Mutex
	regular, overflow series
	shares            *lru.Cache[string, *rate.Limiter]
	// lost counts the records that were dropped since the last successful write.
	lost   int
	closed bool
}

// series is a current file and its rotated predecessors.
type series struct {
	out *lumberjack.Logger
	// lineEnded is false after a restart or a failed write, when the file may end with a partial line.
	lineEnded bool
}

// Open returns an Auditor that also stores its records in files under dataDir. The files total at most size bytes. The
// daemon must hold the lock on dataDir. Records that can't be written are counted and logged, but never stop the daemon.
func Open(dataDir string, size int64, daemon Daemon, log *slog.Logger) *Auditor {
	size = max(size, MinSize)
	newSeries := func(name string) series {
		path := filepath.Join(dataDir, Folder, name+extension)
		return series{out: &lumberjack.Logger{Filename: path, MaxSize: int(size / MinSize), MaxBackups: filesEach - 1}}
	}
	t := &trail{daemon: daemon, log: log, share: int(size / sharesInSize), regular: newSeries("records"), overflow: newSeries("overflow")}
	t.shares, _ = lru.New[string, *rate.Limiter](maxShares) // can't fail, because the size is positive
	return &Auditor{log: log, trail: t}
}

// Close closes the files. Later records are only logged.
func (a *Auditor) Close() error {
	if a == nil || a.trail == nil {
		return nil
	}
	t := a.trail
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	return errors.Join(t.regular.out.Close(), t.overflow.out.Close())
}

func (t *trail) add(r Record) {
	line, _ := json.Marshal(r) // can't fail: only strings, numbers and the current time
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	if r.LostBefore = t.lost; t.lost > 0 {
		line, _ = json.Marshal(r) // can't fail, as above
	}
	err := t.seriesFor(r, len(line)).write(line)
	switch {
	case err != nil && t.lost == 0:
		t.log.Error("audit records can't be stored; only the log has them until this is fixed", "error", err)
	case err == nil && t.lost > 0:
		t.log.Warn("audit records are stored again", "lost", t.lost)
	}
	if t.lost++; err == nil {
		t.lost = 0
	}
}

func (t *trail) seriesFor(r Record, size int) *series {
	share, ok := t.shares.Get(r.Principal)
	if !ok {
		share = rate.NewLimiter(rate.Limit(float64(t.share)/(24*time.Hour).Seconds()), t.share)
		t.shares.Add(r.Principal, share)
	}
	if share.AllowN(time.Now(), size) {
		return &t.regular
	}
	return &t.overflow
}

func (s *series) write(line []byte) error {
	if !s.lineEnded {
		if err := os.MkdirAll(filepath.Dir(s.out.Filename), 0o700); err != nil {
			return fmt.Errorf("create folder: %w", err)
		}
		line = append([]byte{'\n'}, line...)
	}
	_, err := s.out.Write(append(line, '\n'))
	s.lineEnded = err == nil
	return err
}
