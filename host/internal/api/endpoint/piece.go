package endpoint

import (
	"sync"
	"sync/atomic"
)

// piece holds part of an encoded list from the time the list is measured until it's written.
type piece [pieceSize]byte

const (
	// maxPieces limits the buffer pool that all responses share to 64 MiB, which is enough for about 130,000 tasks. The pool
	// is only a cache, so admission control doesn't count its memory, and never drops a request because of it.
	maxPieces = 64 << 20 / pieceSize
	// ownPieces is how many buffers a response can get even after maxPieces is reached. Only these count toward the request's memory.
	ownPieces = 8
)

var (
	lentPieces atomic.Int64
	freePieces = sync.Pool{New: func() any { return new(piece) }}
)

// borrow takes a buffer from the pool. It returns nil if that would exceed a memory limit.
func (l *longResponse) borrow() *piece {
	switch {
	case l.borrowed >= ownPieces && lentPieces.Load() >= maxPieces:
		return nil
	case l.borrowed == l.own && l.own < ownPieces:
		if l.own++; l.hold(pieceSize) != nil {
			return nil
		}
	}
	l.borrowed++
	lentPieces.Add(1)
	return freePieces.Get().(*piece) //nolint:forcetypeassert // the pool holds only pieces
}

func (l *longResponse) giveBack(p *piece) {
	l.borrowed--
	lentPieces.Add(-1)
	freePieces.Put(p)
}
