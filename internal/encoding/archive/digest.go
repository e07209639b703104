//go:build linux

package archive

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
)

// aspects names the parts of a digest, in their order.
var aspects = [...]string{"names", "contents", "links", "owners", "modes", "times", "attributes"}

// Digest describes a tree in a short text: v1;files=COUNT;bytes=COUNT;highest-id=ID;names=HASH;contents=HASH, and so on for each aspect.
// Backups store it, so this definition of v1 must never change:
//
// The entries come in the order of walk, with the paths "./", "./folder/" and "./folder/file". "files" counts them, and "bytes"
// adds up the lengths of the regular files, each inode once. A HASH is the first half of a SHA-256 hash, in hexadecimal, of the
// fields that the function facets lists for each entry. The first field of "names" is the path. A field is encoded as a
// netstring, LENGTH:BYTES followed by a comma, and a number is in decimal. A file's contents are represented by their
// SHA-256 hash from hashContents. An inode's further names have only two aspects.
// "highest-id" is the highest user or group in the owners and ACLs. It tells whether a user namespace can show the whole tree.
func Digest(ctx context.Context, top *os.File) (string, error) {
	var hashes [len(aspects)]hash.Hash
	for n := range hashes {
		hashes[n] = sha256.New()
	}
	var files, bytes uint64
	var highest int64
	err := walkHashed(ctx, top, func(h *tar.Header, contents []byte) {
		files++
		bytes += uint64(h.Size) //nolint:gosec // never negative
		highest = max(highest, highestID(h))
		writeFields(hashes[0], h.Name)
		for n, fields := range facets(h, contents) {
			writeFields(hashes[n], fields...)
		}
	})
	parts := []string{fmt.Sprintf("v1;files=%d;bytes=%d;highest-id=%d", files, bytes, highest)}
	for n, h := range hashes {
		parts = append(parts, fmt.Sprintf("%s=%x", aspects[n], h.Sum(nil)[:sha256.Size/2]))
	}
	return strings.Join(parts, ";"), err
}

func highestID(h *tar.Header) int64 {
	const headerSize, entrySize = 4, 8
	highest := int64(max(h.Uid, h.Gid))
	for _, name := range []string{accessACL, defaultACL} {
		acl := []byte(h.PAXRecords[attributeRecord+name])
		for at := headerSize; at+entrySize <= len(acl); at += entrySize {
			if id := binary.LittleEndian.Uint32(acl[at+4:]); id != math.MaxUint32 { // that marks an entry without an ID
				highest = max(highest, int64(id))
			}
		}
	}
	return highest
}

// facets returns an entry's fields for each of the aspects.
func facets(h *tar.Header, contents []byte) [len(aspects)][]any {
	kind := string(h.Typeflag) // as in tar: 0 for a file, 1 for a further name, 2 for a symbolic link, 5 for a folder, 6 for a FIFO
	if h.Typeflag == tar.TypeLink {
		return [len(aspects)][]any{0: {kind}, 2: {h.Linkname}}
	}
	attributes := attributesIn(h.PAXRecords)
	attributeFields := []any{len(attributes)}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		attributeFields = append(attributeFields, name, attributes[name])
	}
	return [...][]any{
		{kind},
		{h.Size, string(contents)},
		{h.Linkname},
		{h.Uid, h.Gid},
		{h.Mode},
		{h.ModTime.Unix(), h.ModTime.Nanosecond()},
		attributeFields,
	}
}

func writeFields(to hash.Hash, fields ...any) {
	for _, field := range fields {
		text := fmt.Sprint(field)
		_, _ = fmt.Fprintf(to, "%d:%s,", len(text), text) // a hash never fails
	}
}

// hashContents returns the hash of an entry's blocks that aren't all zeros. Each block follows its offset, which has
// eight bytes with the highest first. The last block ends with the file. Only regular files have blocks.
func hashContents(ctx context.Context, h hash.Hash, e entry, buffer []byte) ([]byte, error) {
	err := readData(ctx, e.file, e.Size, buffer, hashBlocks(h))
	return h.Sum(nil), err
}

// hashBlocks returns a dataFunc for data that begins at the start of a block.
func hashBlocks(h hash.Hash) dataFunc {
	return func(offset int64, data []byte) error {
		for part := range slices.Chunk(data, block) {
			if !isZeros(part) {
				h.Write(binary.BigEndian.AppendUint64(nil, uint64(offset))) //nolint:gosec // never negative
				h.Write(part)
			}
			offset += block
		}
		return nil
	}
}
