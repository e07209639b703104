//go:build linux

package archive

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path"
	"strings"
)

// Checksum describes the tree that an archive should have made. Unlike a digest, it doesn't depend on the order of the entries,
// and an entry that a later one replaces can be taken out again. It includes inode numbers, so it fits only that one tree.
// It only has to detect accidental damage, so it uses CRC-32 for file contents, which is much faster than SHA-256.
type Checksum [len(aspects)][sha256.Size]byte

// toggle adds fields to an aspect, or takes them out if they were added before.
func (c *Checksum) toggle(aspect int, inode uint64, fields ...any) {
	h := sha256.New()
	writeFields(h, inode)
	writeFields(h, fields...)
	subtle.XORBytes(c[aspect][:], c[aspect][:], h.Sum(nil))
}

func (c *Checksum) toggleName(e entry) { c.toggle(0, e.inode, "name", path.Clean(e.Name)) }

// toggleEntry toggles an entry's name and, unless it's an inode's further name, all that the inode has.
func (c *Checksum) toggleEntry(e entry, contents []byte) {
	c.toggleName(e)
	if e.Typeflag == tar.TypeLink {
		return
	}
	for aspect, fields := range facets(e.Header, contents) {
		c.toggle(aspect, e.inode, fields...)
	}
}

// toggleStored toggles an entry as it is on the disk.
func (c *Checksum) toggleStored(ctx context.Context, e entry, buffer []byte) error {
	contents, err := hashContents(ctx, crc32.NewIEEE(), e, buffer)
	c.toggleEntry(e, contents)
	return err
}

// Verify reads a tree that Unpack has made, and returns an error unless it has what the archive had. It also writes
// the tree's own archive, as Write does.
func Verify(ctx context.Context, to io.Writer, top *os.File, want Checksum) error {
	var got Checksum
	w := newWriter(to)
	err := walk(ctx, top, func(e entry) error {
		if err := got.toggleStored(ctx, e, w.buffer); err != nil {
			return err
		}
		return w.add(ctx, e)
	})
	if err != nil {
		return err
	}
	var differing []string
	for n, aspect := range aspects {
		if got[n] != want[n] {
			differing = append(differing, aspect)
		}
	}
	if len(differing) > 0 {
		return fmt.Errorf("the files' %s differ from those in the archive", strings.Join(differing, " and "))
	}
	return w.end()
}
