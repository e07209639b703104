package download

import (
	"fmt"
	"io"

	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
)

// room counts how much may still be written to a sandbox.
type room struct {
	config Config
	bytes  int64
	files  int
	sparse int64 // what is left for the sizes of sparse files, divided by sparseFactor
	guard  *diskguard.Guard
}

func newRoom(c Config) room {
	return room{config: c, bytes: c.MaxBytes, files: c.MaxFiles, sparse: c.MaxBytes}
}

// sparseFactor is about how much faster holes are read than compressed data.
const sparseFactor = 64

// takeSparse counts the size of a sparse file. Its holes take no room, but reading them takes time that no task is charged for.
func (r *room) takeSparse(size int64) error {
	if r.sparse -= size / sparseFactor; r.sparse < 0 {
		return fmt.Errorf("the task's URIs contain sparse files of more than %d times this agent's fetcher_max_size (%d bytes)", sparseFactor, r.config.MaxBytes)
	}
	return nil
}

// takeFile counts a file, a folder or a link.
func (r *room) takeFile() error {
	if r.files--; r.files < 0 {
		return fmt.Errorf("the task's URIs contain more than %d files and folders, the limit of this agent's fetcher_max_files", r.config.MaxFiles)
	}
	return r.guard.Take(0, 1)
}

// check returns an error if there is no room for that many more bytes.
func (r *room) check(more int64) error {
	if more > r.bytes {
		return fmt.Errorf("the task's URIs contain more than %d bytes when unpacked, the limit of this agent's fetcher_max_size", r.config.MaxBytes)
	}
	return nil
}

// takeBytes counts bytes, or returns an error if there is no room for them.
func (r *room) takeBytes(n int) error {
	if err := r.check(int64(n)); err != nil {
		return err
	}
	r.bytes -= int64(n)
	return r.guard.Take(n, 0)
}

// bound returns a reader for content that fails when there is no more room.
func (r *room) bound(content io.Reader) io.Reader { return &bounded{content, r} }

type bounded struct {
	content io.Reader
	room    *room
}

// Read implements io.Reader.
func (b *bounded) Read(p []byte) (int, error) {
	n, err := b.content.Read(p)
	if err := b.room.takeBytes(n); err != nil {
		return 0, err
	}
	return n, err
}
