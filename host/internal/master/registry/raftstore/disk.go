package raftstore

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// disk is Raft's storage. It reports the first write that fails or stalls, so that the master can exit with a clear message. Without
// it, Raft would start one election after the other, panic if it can't write its term, or stay the leader and commit nothing.
type disk struct {
	*raftboltdb.BoltStore

	timeout time.Duration
	failed  chan error // takes one
	stalled *atomic.Bool
	// batches counts the writes of entries.
	batches *atomic.Int64
}

func newDisk(db *raftboltdb.BoltStore, timeout time.Duration) disk {
	return disk{db, timeout, make(chan error, 1), &atomic.Bool{}, &atomic.Int64{}}
}

// StoreLog implements raft.LogStore.
func (d disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (d disk) StoreLogs(l []*raft.Log) error {
	d.batches.Add(1)
	return d.write(func() error { return d.BoltStore.StoreLogs(l) })
}

// DeleteRange implements raft.LogStore.
func (d disk) DeleteRange(first, last uint64) error {
	return d.write(func() error { return d.BoltStore.DeleteRange(first, last) })
}

// Set implements raft.StableStore.
func (d disk) Set(key, value []byte) error {
	return d.write(func() error { return d.BoltStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore. On an error it ends the goroutine, which belongs to Raft: Raft would panic if
// it returned the error.
func (d disk) SetUint64(key []byte, value uint64) error {
	// Raft stores a vote's term before its candidate. After a crash in between, the previous candidate would have the new vote.
	if string(key) == voteTermKey && d.Set([]byte(voteCandidateKey), []byte("nobody")) != nil {
		runtime.Goexit()
	}
	if d.write(func() error { return d.BoltStore.SetUint64(key, value) }) != nil {
		runtime.Goexit()
	}
	return nil
}

// guard calls a function that may call SetUint64, and returns the error of either.
func (d disk) guard(do func() error) error {
	result := make(chan error, 1)
	go func() { result <- do() }()
	select {
	case err := <-result:
		return err
	case err := <-d.failed:
		return err
	}
}

func (d disk) write(do func() error) error {
	late := time.AfterFunc(d.timeout, func() {
		d.stalled.Store(true)
		d.fail(fmt.Errorf("write registry: the disk took longer than registry_store_timeout (%s); fix this and restart the master", d.timeout))
	})
	defer late.Stop()
	err := do()
	if err != nil {
		err = fmt.Errorf("write registry: %w; fix this and restart the master", err)
		d.fail(err)
	}
	return err
}

// fail reports an error that stops the master. Only the first one counts.
func (d disk) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}
