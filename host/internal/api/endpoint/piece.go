package endpoint

import (
	"sync"
	"sync/atomic"
)

// piece buffers part of an encoded list between measuring the list and writing it.
type piece [pieceSize]byte

const (
	// maxPieces limits the pieces of all responses to 64 MiB, which is enough for about 130,000 tasks. These shared pieces
	// are only a cache, so they aren't charged to a ticket, and never cause a reader to be shed.
	maxPieces = 64 << 20 / pieceSize
	// ownPieces is how many pieces a response can always get, even if maxPieces is reached. Only these pieces are charged to its ticket.
	ownPieces = 8
)

var (
	lentPieces atomic.Int64
	freePieces = sync.Pool{New: func() any { return new(piece) }}
)

// borrow returns a piece, or nil if there is no room.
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
	return freePieces.Get().(*piece) //nolint:forcetypeassert // it has nothing else
}

func (l *longResponse) giveBack(p *piece) {
	l.borrowed--
	lentPieces.Add(-1)
	freePieces.Put(p)
}
