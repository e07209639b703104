// Package reread reloads values, such as credentials and certificates, when their files change. Of Mezzo, it imports only
// package textfile.
package reread

import (
	"crypto/sha256"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// every is the minimum interval between checks of the files.
const every = time.Second

// Value is the result of loading some files. It is safe for concurrent use.
type Value[T any] struct {
	load    func() (T, error)
	files   []string
	log     *slog.Logger
	current atomic.Pointer[T]

	mu     sync.Mutex
	looked time.Time
	seen   [sha256.Size]byte // a hash of the files' contents; modification times won't do, because copying tools preserve them
}

// New calls load to read the files for the first time. If load fails, New returns its error.
func New[T any](log *slog.Logger, load func() (T, error), files ...string) (*Value[T], error) {
	v := &Value[T]{load: load, files: files, log: log, looked: time.Now(), seen: checksum(files)}
	first, err := load()
	if err != nil {
		return nil, err
	}
	v.current.Store(&first)
	return v, nil
}

// Secret returns a Value that tracks a secret in a file. Trailing line breaks are removed.
func Secret(log *slog.Logger, file string) (*Value[string], error) {
	return New(log, func() (string, error) {
		data, err := textfile.Read(file)
		return strings.TrimRight(string(data), "\r\n"), err
	}, file)
}

// Get returns the value, after reloading it if the files have changed. If the reload fails, Get logs why, and returns
// the previous value. While one caller is reloading, other callers get the previous value without waiting.
func (v *Value[T]) Get() T {
	if v.mu.TryLock() {
		defer v.mu.Unlock()
		if time.Since(v.looked) >= every {
			v.look()
		}
	}
	return *v.current.Load()
}

func (v *Value[T]) look() {
	v.looked = time.Now()
	now := checksum(v.files) // hash before loading, so that the next check notices a change made during the load
	if now == v.seen {
		return
	}
	v.seen = now
	next, err := v.load()
	if err != nil {
		v.log.Warn("changed files rejected; still using the previous ones", "files", v.files, "error", err)
		return
	}
	v.current.Store(&next)
	v.log.Info("changed files loaded", "files", v.files)
}

// checksum hashes the files' contents, treating unreadable files as empty. It skips pipes, because reading would leave nothing for load.
func checksum(files []string) [sha256.Size]byte {
	var all []byte
	for _, file := range files {
		var data []byte
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			data, _ = os.ReadFile(file)
		}
		one := sha256.Sum256(data)
		all = append(all, one[:]...)
	}
	return sha256.Sum256(all)
}
