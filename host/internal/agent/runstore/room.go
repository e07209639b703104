package runstore

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// ErrFull means that Append found no disk space. Nothing was stored, and the call can be tried again.
var ErrFull = errors.New("no disk space for the run store")

const (
	// reserve is how much disk space the log reserves, in bytes. With it, the agent can record the states of running
	// tasks while the disk is full.
	reserve = 8 << 20
	// roomPause is the wait before the store asks again for disk space that it didn't get.
	roomPause = time.Second
)

func noRoom(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// reserveRoom renews the log's reserve when half of it is used. If the disk is full, the log uses up the rest. The
// caller holds the lock.
func (s *Store) reserveRoom() {
	if s.inSpare || s.reserved-s.size > reserve/2 || time.Since(s.refused) < roomPause {
		return
	}
	if noRoom(allocate(s.log, s.size, reserve)) {
		s.refused = time.Now()
		return
	}
	s.reserved = s.size + reserve
}

// undo removes what a failed write has left in the log. If there was no disk space, the store stays usable; after any
// other error it's broken. The caller holds the lock.
func (s *Store) undo(err error) error {
	err = fmt.Errorf("append to %s: %w", s.log.Name(), err)
	if noRoom(err) {
		// A part of the record may have been written.
		cut := s.log.Truncate(s.size)
		if cut == nil {
			s.reserved = s.size
			return fmt.Errorf("%w: %w", ErrFull, err)
		}
		err = errors.Join(err, cut)
	}
	s.broken = err
	return err
}

// freeReserves frees the disk space that an earlier agent's logs have reserved, because the next log needs it.
func (f folder) freeReserves() error {
	for _, n := range f.logs {
		path := f.path(n, logSuffix)
		info, err := os.Stat(path)
		if err == nil {
			err = os.Truncate(path, info.Size())
		}
		if err != nil {
			return err
		}
	}
	return nil
}
