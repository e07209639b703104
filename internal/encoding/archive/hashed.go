//go:build linux

package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// hashers is how many files walkHashed reads at once.
const hashers = 4

// walkHashed is like walk, but passes each entry's header and the SHA-256 hash of its contents. The calls of visit come one after
// the other, in the order of walk.
func walkHashed(ctx context.Context, top *os.File, visit func(h *tar.Header, contents []byte)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	buffers := make(chan []byte, hashers)
	for range hashers {
		buffers <- make([]byte, bufferSize)
	}
	last := make(chan struct{}) // closed once the latest entry has been visited
	close(last)
	err := walk(ctx, top, func(e entry) (err error) {
		if e.file != nil { // walk closes its own file
			if e.file, err = os.OpenFile(pathOf(e.file), os.O_RDONLY|unix.O_NOATIME, 0); err != nil {
				return err
			}
		}
		buffer, previous, visited := <-buffers, last, make(chan struct{})
		last = visited
		go func() {
			defer close(visited)
			defer e.close()
			contents, err := hashContents(ctx, sha256.New(), e, buffer)
			if err != nil {
				fail(fmt.Errorf("read %.200q: %w", e.Name, err))
			}
			<-previous
			visit(e.Header, contents)
			buffers <- buffer
		}()
		return nil
	})
	<-last
	return cmp.Or(context.Cause(ctx), err)
}
