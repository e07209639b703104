// Package durable stores the few things about an agent that must survive a reboot: its id, the description that it sent
// to the master, the random id of its work directory, a description of its isolators, its reservations and volumes, the
// offer operations whose end isn't acknowledged, and whether its master authenticates clients. They are in an embedded
// database, and a change is on disk before anyone relies on it. The database's lock also protects the work directory,
// so two agents can't share one.
//
// The package imports bbolt, host/internal/agent, host/internal/bolt and host/internal/agent/persistent.
package durable

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/bolt"
)

// FormatVersion is the version of the database's format. Every release reads all versions up to its own. The first one had
// no reservations and no operations, and the second no persistent volumes.
const FormatVersion = 3

const (
	fileName = "agent.db"
	pidName  = "agent.pid"
	// lockWait is how long Open waits for another agent that may be about to exit.
	lockWait = 500 * time.Millisecond
)

// Errors that callers can check for.
var (
	ErrNewerFormat = errors.New("written by a newer release of mezzo")
	ErrInUse       = errors.New("the work directory is in use by another agent")
	// ErrFull means that there wasn't enough disk space for a change. It can be tried again.
	ErrFull = errors.New("the disk is full")
)

var (
	bucket      = []byte("agent")
	versionKey  = []byte("version")
	instanceKey = []byte("instance")
	idKey       = []byte("id")
	infoKey     = []byte("info")
	isolatorKey = []byte("isolators")
	reservedKey = []byte("reserved")
	guardedKey  = []byte("guarded")
	// operations are in a bucket of their own, by UUID.
	operations = []byte("operations")
	// destroyed has the disks of volumes whose data isn't deleted yet, by the paths of their folders.
	destroyed = []byte("destroyed")
)

// Agent is the stored data about an agent. The id is empty if no master has registered the agent.
type Agent struct {
	ID string
	// Info is an encoded mesos.v1.AgentInfo; nil without an id.
	Info []byte
	// Reserved and Operations are what agent.SaveOperations has stored.
	Reserved   []byte
	Operations map[string][]byte
	// Destroyed are the volumes whose data isn't deleted yet.
	Destroyed []persistent.Folder
}

// Store is an open store. Its methods are safe for concurrent use.
type Store struct {
	db       *bbolt.DB
	file     *os.File // the database's, which has the lock
	dir      string
	instance string
	agent    Agent
	isolator []byte
	guarded  atomic.Bool

	mu     sync.Mutex
	closed bool
	queue  []change
	wake   chan struct{}
	done   chan struct{}
}

// change is a change that waits to be committed.
type change struct {
	op   agent.Durable
	then func(error)
}

// Open opens the store of a work directory, and creates the directory if it doesn't exist. If another process has
// opened the store, the error is ErrInUse and names that process.
func Open(workDir string) (*Store, error) {
	if err := os.MkdirAll(workDir, 0o755); err != nil {
		return nil, fmt.Errorf("open work directory: %w", err)
	}
	path := filepath.Join(workDir, fileName)
	if err := bolt.Check(path); err != nil {
		return nil, fmt.Errorf("%w: restore a backup of it, or see docs/maintenance.md#start-over-as-a-new-agent", err)
	}
	var file *os.File
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait, OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}})
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, fmt.Errorf("open %s: %w%s: stop that agent, or give this one another work_dir",
			workDir, ErrInUse, holder(workDir))
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	s := &Store{db: db, file: file, dir: workDir, wake: make(chan struct{}, 1), done: make(chan struct{})}
	if err := s.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", path, err), db.Close())
	}
	pid := []byte(strconv.Itoa(os.Getpid()) + "\n")
	_ = os.WriteFile(filepath.Join(workDir, pidName), pid, 0o600) // it's only for a message, and the agent must start on a full disk
	go s.commitAll()
	return s, nil
}

// InUse reports whether an agent has the store of a work directory open. That agent may run in this process.
func InUse(workDir string) bool {
	db, err := bbolt.Open(filepath.Join(workDir, fileName), 0, &bbolt.Options{ReadOnly: true, Timeout: time.Nanosecond})
	if err == nil {
		_ = db.Close() // nothing was written
	}
	return errors.Is(err, berrors.ErrTimeout)
}

// holder returns the pid of the process that uses the work directory, as part of a message. It's empty if the pid is
// unknown.
func holder(workDir string) string {
	b, err := os.ReadFile(filepath.Join(workDir, pidName))
	if err != nil || len(b) == 0 {
		return ""
	}
	return " (pid " + strings.TrimSpace(string(b)) + ")"
}

// load reads the database. It writes only to a new or older one, because the agent must restart on a full disk.
func (s *Store) load() error {
	if !s.has(versionKey, []byte(strconv.Itoa(FormatVersion))) {
		if err := s.db.Update(upgrade); err != nil {
			return err
		}
	}
	return s.db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		s.instance = string(b.Get(instanceKey))
		s.isolator = append(s.isolator, b.Get(isolatorKey)...)
		s.guarded.Store(string(b.Get(guardedKey)) == "true")
		s.agent = Agent{
			ID: string(b.Get(idKey)), Info: bytes.Clone(b.Get(infoKey)), Reserved: bytes.Clone(b.Get(reservedKey)),
			Operations: map[string][]byte{},
		}
		err := tx.Bucket(destroyed).ForEach(func(path, disk []byte) error {
			s.agent.Destroyed = append(s.agent.Destroyed, persistent.Folder{Disk: string(disk), Path: string(path)})
			return nil
		})
		return errors.Join(err, tx.Bucket(operations).ForEach(func(key, value []byte) error {
			s.agent.Operations[string(key)] = bytes.Clone(value)
			return nil
		}))
	})
}

// has reports whether a key already has a value.
func (s *Store) has(key, value []byte) (same bool) {
	_ = s.db.View(func(tx *bbolt.Tx) error { // after an error, the caller's write fails, too
		b := tx.Bucket(bucket)
		same = b != nil && bytes.Equal(b.Get(key), value)
		return nil
	})
	return same
}

// upgrade adds what a new or older database lacks.
func upgrade(tx *bbolt.Tx) error {
	for _, name := range [][]byte{bucket, operations, destroyed} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	b := tx.Bucket(bucket)
	if v := b.Get(versionKey); v != nil {
		n, err := strconv.Atoi(string(v))
		if err != nil {
			return fmt.Errorf("format version %q: %w", v, err)
		}
		if n > FormatVersion {
			return fmt.Errorf("format version %d, but this release reads only up to %d: %w", n, FormatVersion, ErrNewerFormat)
		}
	}
	if len(b.Get(instanceKey)) == 0 {
		var random [8]byte
		rand.Read(random[:]) // never fails
		if err := b.Put(instanceKey, hex.AppendEncode(nil, random[:])); err != nil {
			return err
		}
	}
	return b.Put(versionKey, []byte(strconv.Itoa(FormatVersion)))
}

// Deleted records that the data of a destroyed volume is gone. It returns once that is on disk.
func (s *Store) Deleted(f persistent.Folder) error {
	return s.db.Batch(func(tx *bbolt.Tx) error { return tx.Bucket(destroyed).Delete([]byte(f.Path)) })
}

// Instance returns the random id of the work directory: 16 hexadecimal digits, made when it was first opened.
func (s *Store) Instance() string { return s.instance }

// Agent returns what was stored when the store was opened.
func (s *Store) Agent() Agent { return s.agent }

// Isolators returns what SaveIsolators had stored when the store was opened, or nil.
func (s *Store) Isolators() []byte { return s.isolator }

// SaveIsolators stores a description of the agent's isolators, in a format that the caller chooses. It returns once the
// description is on disk.
func (s *Store) SaveIsolators(text []byte) error {
	if s.has(isolatorKey, text) { // the disk may be full
		return nil
	}
	if err := s.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put(isolatorKey, text) }); err != nil {
		return fmt.Errorf("write %s: %w", s.db.Path(), err)
	}
	return nil
}

// Guarded reports whether the last master that the agent has reached authenticates clients.
func (s *Store) Guarded() bool { return s.guarded.Load() }

// SaveGuarded stores what Guarded returns. It returns once that is on disk. Calls must not overlap.
func (s *Store) SaveGuarded(yes bool) error {
	if s.guarded.Load() == yes {
		return nil
	}
	if err := s.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put(guardedKey, strconv.AppendBool(nil, yes)) }); err != nil {
		return fmt.Errorf("write %s: %w", s.db.Path(), err)
	}
	s.guarded.Store(yes)
	return nil
}

// Apply queues a change. Once the change is on disk or has failed, it calls then from another goroutine. Changes are
// made in the order of the calls, and those that wait are synced together. On a closed store, then is called at once,
// with an error.
func (s *Store) Apply(op agent.Durable, then func(error)) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		then(errors.New("store is closed"))
		return
	}
	s.queue = append(s.queue, change{op: op, then: then})
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// commitAll commits queued changes until the store is closed.
func (s *Store) commitAll() {
	defer close(s.done)
	for range s.wake {
		for s.commit() {
		}
		s.mu.Lock()
		closed := s.closed
		s.mu.Unlock()
		if closed {
			return
		}
	}
}

// commit commits the queued changes, and reports whether there were any.
func (s *Store) commit() bool {
	s.mu.Lock()
	group := s.queue
	s.queue = nil
	s.mu.Unlock()
	if len(group) == 0 {
		return false
	}
	err := s.db.Update(func(tx *bbolt.Tx) error {
		for _, c := range group {
			if err := apply(tx, c.op); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		err = fmt.Errorf("%w: %w", ErrFull, err)
	}
	if err != nil {
		err = fmt.Errorf("write %s: %w", s.db.Path(), err)
	}
	for _, c := range group {
		c.then(err)
	}
	return true
}

func apply(tx *bbolt.Tx, op agent.Durable) error {
	b := tx.Bucket(bucket)
	switch o := op.(type) {
	case agent.SaveAgent:
		return errors.Join(b.Put(idKey, []byte(o.AgentID)), b.Put(infoKey, o.Info))
	case agent.ForgetAgent:
		if err := tx.DeleteBucket(operations); err != nil {
			return err
		}
		_, err := tx.CreateBucket(operations)
		return errors.Join(err, b.Delete(idKey), b.Delete(infoKey))
	case agent.SaveOperations:
		return saveOperations(tx, o)
	}
	return fmt.Errorf("unknown change %T", op)
}

func saveOperations(tx *bbolt.Tx, o agent.SaveOperations) error {
	if o.Reserved != nil {
		if err := tx.Bucket(bucket).Put(reservedKey, o.Reserved); err != nil {
			return err
		}
	}
	for _, v := range o.Volumes {
		if !v.Destroyed {
			continue
		}
		if err := tx.Bucket(destroyed).Put([]byte(v.Path), []byte(v.Disk)); err != nil {
			return err
		}
	}
	b := tx.Bucket(operations)
	for _, c := range o.Changes {
		err := b.Delete([]byte(c.Key))
		if c.Value != nil {
			err = b.Put([]byte(c.Key), c.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finish commits the queued changes and refuses new ones. It reports whether the store was still open.
func (s *Store) finish() bool {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return false
	}
	s.closed = true
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
	<-s.done
	return true
}

// Close commits the queued changes and releases the work directory.
func (s *Store) Close() error {
	if !s.finish() {
		return nil
	}
	// Closing the database releases the lock. The pid file must be removed first, or it could be the next agent's.
	err := os.Remove(filepath.Join(s.dir, pidName))
	if errors.Is(err, os.ErrNotExist) { // the disk was full
		err = nil
	}
	return errors.Join(err, s.db.Close())
}

// CloseForExit is like Close, but the work directory stays locked until the process begins to exit. Call it just before that.
//
// A lock normally lasts until the last thread has ended, and a task can keep a thread waiting in the kernel for as long as it likes.
// So CloseForExit leaves the lock to an idle thread, which ends as soon as the process begins to exit. If that isn't possible, the
// database stays open and locked.
func (s *Store) CloseForExit() {
	if !s.finish() || !copyFilesToIdleThread() {
		return
	}
	tx, err := s.db.Begin(true) // waits for other writes
	if err != nil {
		return
	}
	_ = s.file.Close() // first, or bbolt would also unlock the thread's copy
	_ = tx.Rollback()
	_ = s.db.Close() // removes the memory mapping, which also holds the lock; it then fails because the file is closed
}
