package runstore

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

const (
	// syncDelay is how long a write may wait until it's synced.
	syncDelay = time.Second
	// minCompact is how large the logs must be before the store replaces them with a snapshot, in bytes.
	minCompact = 4 << 20
	// maxBuffer is the largest buffer that is kept between writes, in bytes.
	maxBuffer = 1 << 20
)

// ErrClosed is returned by operations on a closed store.
var ErrClosed = errors.New("run store is closed")

// Options configure a Store.
type Options struct {
	// Instance is the random id of the work directory. Open refuses files with another one.
	Instance string
	// Boot is the present boot id, as returned by BootID.
	Boot string
	// Strict makes Open fail if it can't read something that was written since the last reboot. The error names the
	// file and the reason. Otherwise Open skips such records.
	Strict bool
	// Spare is a folder for new files while the disk is full. It should be on another file system, and needn't survive a reboot. The store
	// creates and removes it. By default, it's the store's own folder.
	Spare string
	// Log gets the errors of background work. It may be nil.
	Log *slog.Logger
}

// Store is an open run store. Its methods are safe for concurrent use.
type Store struct {
	opts Options
	dir  string

	reading  sync.RWMutex // held while Get reads the snapshot; take it before mu
	snapshot *os.File     // the latest one that this Store has written, or nil; it changes under both locks

	mu      sync.Mutex
	log     *os.File
	number  int              // of the log
	size    int64            // of the log, in bytes
	live    map[string]value // the current value of every key
	liveLen int              // bytes in live
	written int              // bytes in the logs since the last snapshot
	broken  error            // once set, nothing can be written anymore
	timer   *time.Timer      // for the next sync; nil if none is needed
	buf     []byte

	inSpare  bool      // the log is in the spare folder
	reserved int64     // the disk space is reserved up to this offset of the log
	refused  time.Time // when the disk was last found full

	busy      bool           // a snapshot is being written
	snapshots sync.WaitGroup // snapshots that are being written
	syncs     sync.WaitGroup // syncs that are waiting or running
}

// value is the current value of a key. If data is nil, the value is only in the snapshot, at offset and with the checksum sum.
type value struct {
	data      []byte
	offset    int64
	size, sum uint32
}

// Open reads the store in a folder and starts a new log. If the folder doesn't exist, Open creates it.
func Open(dir string, opts Options) (*Store, Recovered, error) {
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}
	opts.Spare = cmp.Or(opts.Spare, dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, Recovered{}, fmt.Errorf("open run store: %w", err)
	}
	f, err := listFolder(dir, opts.Spare)
	if err != nil {
		return nil, Recovered{}, fmt.Errorf("open run store: %w", err)
	}
	rec, err := f.read(opts)
	if err != nil {
		return nil, Recovered{}, fmt.Errorf("open run store: %w", err)
	}
	s := &Store{opts: opts, dir: dir, number: f.last(), live: make(map[string]value, len(rec.Values))}
	for k, v := range rec.Values {
		s.keep(record.Op{Key: k, Value: v})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// Old logs may end in the middle of a record, so nothing is appended to them. A snapshot replaces them.
	if err = f.freeReserves(); err == nil {
		if err = s.compact(false); noRoom(err) {
			err = s.compact(true)
		}
	}
	if err != nil {
		return nil, Recovered{}, fmt.Errorf("open run store: %w", err)
	}
	if s.inSpare {
		s.syncSoon()
	}
	return s, rec, nil
}

// Append implements effect.RunStore. It returns once the operations survive the death of this process; they're stored
// all together or not at all. After any error other than ErrFull, the store accepts no more operations.
func (s *Store) Append(ops ...record.Op) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return s.broken
	}
	payload := appendOps(nil, ops)
	if len(payload) > maxFrame {
		return fmt.Errorf("a record of %d bytes is too long for the run store", len(payload))
	}
	s.buf = appendFrame(s.buf[:0], payload)
	err := s.write()
	if errors.Is(err, ErrFull) && !s.busy && s.compact(!s.inSpare) == nil {
		err = s.write()
	}
	if err != nil {
		return err
	}
	for _, op := range ops {
		s.keep(op)
	}
	if s.written += len(s.buf); cap(s.buf) > maxBuffer {
		s.buf = nil
	}
	if err := s.compactIfDue(); err != nil {
		s.broken = fmt.Errorf("start a new log: %w", err)
		return s.broken
	}
	s.reserveRoom()
	s.syncSoon()
	return nil
}

// Get returns the value of a key, or nil if there is none or it can't be read. It doesn't delay Append while it waits for the disk.
func (s *Store) Get(key string) []byte {
	s.reading.RLock()
	defer s.reading.RUnlock()
	s.mu.Lock()
	v, found := s.live[key]
	s.mu.Unlock()
	if !found {
		return nil
	}
	data, _ := s.load(key, v) // load has logged the error
	return data
}

// load returns a value's bytes, and logs any error. The error is errCorrupt if the bytes on disk have changed.
func (s *Store) load(key string, v value) ([]byte, error) {
	if v.data != nil {
		return v.data, nil
	}
	data := make([]byte, v.size)
	if _, err := s.snapshot.ReadAt(data, v.offset); err != nil || crc32.Checksum(data, castagnoli) != v.sum {
		s.opts.Log.Error("could not read a record of the run store", "key", key, "error", cmp.Or(err, errCorrupt))
		return nil, cmp.Or(err, errCorrupt)
	}
	return data, nil
}

// write appends the buffer to the log.
func (s *Store) write() error {
	if _, err := s.log.Write(s.buf); err != nil {
		return s.undo(err)
	}
	s.size += int64(len(s.buf))
	return nil
}

// keep applies an operation to live.
func (s *Store) keep(op record.Op) {
	old, had := s.live[op.Key]
	if had {
		s.liveLen -= len(op.Key) + int(old.size)
	}
	if op.Value == nil {
		delete(s.live, op.Key)
		return
	}
	s.live[op.Key] = value{data: op.Value, size: uint32(len(op.Value))}
	s.liveLen += len(op.Key) + len(op.Value)
}

// syncSoon schedules a sync of the log, unless one is already scheduled. In the spare folder, it repeats. The caller holds the lock.
func (s *Store) syncSoon() {
	if s.timer != nil {
		return
	}
	s.syncs.Add(1)
	s.timer = time.AfterFunc(syncDelay, func() {
		defer s.syncs.Done()
		s.mu.Lock()
		log := s.log
		s.timer = nil
		if s.inSpare && s.broken == nil { // move back even if nothing is appended
			_ = s.compactIfDue() // the next Append reports a lasting error
			s.syncSoon()
		}
		s.mu.Unlock()
		if err := log.Sync(); err != nil && !errors.Is(err, os.ErrClosed) {
			s.opts.Log.Error("could not sync the run store", "path", log.Name(), "error", err)
		}
	})
}

// Close waits for background work, and then syncs and closes the log.
func (s *Store) Close() error {
	s.mu.Lock()
	if errors.Is(s.broken, ErrClosed) {
		s.mu.Unlock()
		return nil
	}
	s.broken = ErrClosed
	if s.timer != nil && s.timer.Stop() {
		s.syncs.Done()
	}
	s.mu.Unlock()
	s.syncs.Wait()
	s.snapshots.Wait()
	s.mu.Lock()
	if s.inSpare {
		_ = s.compact(false) // a reboot may follow; if the disk is still full, the files stay
	}
	log := s.log
	s.mu.Unlock()
	s.snapshots.Wait()
	_ = s.snapshot.Close() // only read
	err := log.Sync()
	return errors.Join(err, log.Close())
}

// create creates a file with a header.
func (s *Store) create(path string) (*os.File, error) {
	h, err := header{Version: FormatVersion, Instance: s.opts.Instance, Boot: s.opts.Boot}.encode()
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	if _, err := f.Write(h); err != nil {
		return nil, errors.Join(fmt.Errorf("write %s: %w", path, err), f.Close(), os.Remove(path))
	}
	return f, nil
}

func syncDir(dir string) error {
	d, err := os.Open(filepath.Clean(dir))
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }()
	return d.Sync()
}
