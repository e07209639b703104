package runstore

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// batchBytes is the approximate size of a frame in a snapshot.
const batchBytes = 256 << 10

// logStep is the difference between the numbers of two logs. The number between them is for a snapshot.
const logStep = 2

// compactIfDue starts a new log if the present one is much larger than the values, or if it can leave the spare folder. The caller holds the lock.
func (s *Store) compactIfDue() error {
	long := s.written > minCompact && s.written > 2*s.liveLen
	urgent := long && s.inSpare // the spare folder's disk may be small, and the log has no reserve there
	if !long && !s.inSpare || s.busy || !urgent && time.Since(s.refused) < roomPause {
		return nil
	}
	err := s.compact(false)
	if noRoom(err) && (urgent || s.written > 2*(s.liveLen+reserve)) { // before that, the present log may still have a reserve
		err = s.compact(true)
	}
	if noRoom(err) {
		s.refused = time.Now() // continue with the present log
		return nil
	}
	return err
}

// compact starts a new log in the store's folder or in the spare one, and writes a snapshot of the current values in the background. After an
// error, nothing has changed. The caller holds the lock.
func (s *Store) compact(inSpare bool) error {
	next := s.number + logStep
	log, snapshot, err := s.createFiles(next, inSpare)
	if err != nil {
		return err
	}
	size, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return errors.Join(err, discard(log), discard(snapshot))
	}
	old := s.log
	s.log, s.number, s.written, s.inSpare = log, next, 0, inSpare
	s.size, s.reserved = size, reserve
	s.busy = true
	live := maps.Clone(s.live) // values are never changed
	s.snapshots.Go(func() {
		if old != nil {
			_ = old.Close() // the snapshot replaces it
		}
		err := s.writeSnapshot(snapshot, size, live) // it has the same header as the log
		if err == nil {
			err = s.useSnapshot(strings.TrimSuffix(snapshot.Name(), partSuffix), live)
		}
		if err == nil {
			err = s.removeBefore(next-1, inSpare)
		}
		if err != nil {
			// The logs still contain everything, and the next compaction tries again.
			s.opts.Log.Error("could not compact the run store", "directory", filepath.Dir(log.Name()), "error", err)
		}
		s.mu.Lock()
		s.busy = false
		s.mu.Unlock()
	})
	return nil
}

// createFiles creates log n and the unfinished snapshot before it. In the store's own folder, it reserves space for both: the spare
// folder doesn't survive a reboot, so the snapshot that replaces it must not run out of space.
func (s *Store) createFiles(n int, inSpare bool) (log, snapshot *os.File, err error) {
	f := folder{dir: s.dir}
	if inSpare {
		f.dir = s.opts.Spare
		// Others may have to pass through the parent.
		if err := errors.Join(os.MkdirAll(filepath.Dir(f.dir), 0o711), os.MkdirAll(f.dir, 0o700)); err != nil { //nolint:gosec // see above
			return nil, nil, err
		}
	}
	if log, err = s.create(f.path(n, logSuffix)); err != nil {
		return nil, nil, err
	}
	if snapshot, err = s.create(f.path(n-1, snapshotSuffix) + partSuffix); err != nil {
		return nil, nil, errors.Join(err, discard(log))
	}
	if !inSpare {
		const perKey = 32 // for lengths and checksums
		err := errors.Join(allocate(log, 0, reserve), allocate(snapshot, 0, int64(s.liveLen+perKey*len(s.live)+batchBytes)))
		if noRoom(err) {
			return nil, nil, errors.Join(err, discard(log), discard(snapshot))
		}
	}
	return log, snapshot, nil
}

func discard(f *os.File) error { return errors.Join(f.Close(), os.Remove(f.Name())) }

// writeSnapshot fills an unfinished snapshot, notes each value's offset in live, and gives the file its final name once it's on disk.
func (s *Store) writeSnapshot(f *os.File, written int64, live map[string]value) error {
	defer func() {
		_ = f.Close()
		_ = os.Remove(f.Name()) // in case it didn't get its final name
	}()
	var payload []byte
	flush := func() error {
		if len(payload) == 0 {
			return nil
		}
		n, err := f.Write(appendFrame(nil, payload))
		payload, written = payload[:0], written+int64(n)
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(live)) {
		v := live[key]
		data, err := s.load(key, v)
		if errors.Is(err, errCorrupt) { // failing would keep the logs from ever being replaced
			continue
		}
		if err != nil { // the next attempt may be able to read the record
			return err
		}
		payload = appendOps(payload, []record.Op{{Key: key, Value: data}})
		v.offset, v.sum = written+int64(frameHeader+len(payload)-len(data)), crc32.Checksum(data, castagnoli)
		live[key] = v
		if len(payload) < batchBytes {
			continue
		}
		if err := flush(); err != nil {
			return fmt.Errorf("write %s: %w", f.Name(), err)
		}
	}
	if err := flush(); err != nil {
		return fmt.Errorf("write %s: %w", f.Name(), err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil { // Windows doesn't rename open files
		return fmt.Errorf("sync %s: %w", f.Name(), err)
	}
	if err := os.Rename(f.Name(), strings.TrimSuffix(f.Name(), partSuffix)); err != nil {
		return err
	}
	if runtime.GOOS == "windows" { // where directories can't be synced
		return nil
	}
	return syncDir(filepath.Dir(f.Name()))
}

// useSnapshot switches to a new snapshot, and drops the records of containers from memory if they haven't changed since it was written.
// Those records stay as long as their sandboxes, so there can be tens of thousands.
func (s *Store) useSnapshot(path string, written map[string]value) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	s.reading.Lock()
	defer s.reading.Unlock()
	_ = s.snapshot.Close() // only read
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshot = f
	for key, v := range written {
		current, found := s.live[key]
		if found && current.size == v.size && bytes.Equal(current.data, v.data) && strings.HasPrefix(key, record.ContainerKey("")) {
			v.data = nil
			s.live[key] = v
		}
	}
	return nil
}

// removeBefore removes the files that snapshot n replaces, and unfinished snapshots from before a crash. A snapshot in the spare folder
// replaces only the files there, because the others are needed after a reboot.
func (s *Store) removeBefore(n int, inSpare bool) error {
	dirs := []string{s.dir, s.opts.Spare}
	if inSpare {
		dirs = dirs[1:]
	}
	f, err := listFolder(dirs...)
	if err != nil {
		return err
	}
	defer os.Remove(s.opts.Spare) //nolint:errcheck // only if it's empty
	for _, part := range f.parts {
		if err := os.Remove(part); err != nil {
			return err
		}
	}
	// Remove the oldest first, so that after a crash there's still a snapshot with all the logs after it.
	for _, log := range f.logs {
		if log < n {
			if err := os.Remove(f.path(log, logSuffix)); err != nil {
				return err
			}
		}
	}
	for _, snapshot := range f.snapshots {
		if snapshot < n {
			if err := os.Remove(f.path(snapshot, snapshotSuffix)); err != nil {
				return err
			}
		}
	}
	return nil
}
