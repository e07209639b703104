// Package diskguard stops a download before it fills a disk. The usual cure for a full disk is to kill the task that
// filled it, but during a download the task isn't running yet. The package imports nothing of ours.
package diskguard

import (
	"errors"
	"os"
	"sync"
)

// The disk is checked each time this many bytes or files have been written.
const bytesPerLook, filesPerLook = 1 << 20, 64

// enough is how many bytes must stay free on a large disk. A small disk needs 9% free, and every disk needs 7% of its inodes
// free. These margins are a little larger than isolator-disk's, so that a download never makes isolator-disk kill another task.
const enough = 5 << 30

var errFull = errors.New("the machine's disk is nearly full, and this download has already taken more than is still free")

type amount struct{ bytes, files uint64 }

func marginOf(all amount) uint64 { return min(all.bytes/100*9, enough) }

// Space returns how many bytes are free on a folder's disk, and how many should stay free. Both are zero if they're unknown.
func Space(path string) (free, margin int64) {
	folder, err := os.Open(path)
	if err != nil {
		return 0, 0
	}
	defer folder.Close()
	all, left := measure(folder)
	return int64(left.bytes), int64(marginOf(all)) //nolint:gosec // no disk has that much
}

// Guard counts what one download writes. It's safe for concurrent use, and a nil Guard allows everything.
type Guard struct {
	folder *os.File

	mu            sync.Mutex
	taken, looked amount
}

// New returns a guard for the disk that holds the folder. The caller must keep the folder open.
func New(folder *os.File) *Guard { return &Guard{folder: folder} }

// Take counts written bytes and files. It fails if the disk is nearly full and this download has used more space than
// remains free. The second condition lets a small download succeed on a disk that something else has filled.
func (g *Guard) Take(bytes, files int) error {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.taken.bytes += uint64(bytes) //nolint:gosec // never negative
	g.taken.files += uint64(files) //nolint:gosec // never negative
	if g.taken.bytes-g.looked.bytes < bytesPerLook && g.taken.files-g.looked.files < filesPerLook {
		return nil
	}
	all, free := measure(g.folder)
	if free.bytes < min(marginOf(all), g.taken.bytes) || free.files < min(all.files*7/100, g.taken.files) {
		return errFull
	}
	g.looked = g.taken
	return nil
}
