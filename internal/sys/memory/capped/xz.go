package capped

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"runtime/debug"
	"strings"

	"github.com/ulikunitz/xz"
	"github.com/ulikunitz/xz/lzma"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// XZ returns a reader that decompresses xz data within the limit. If a block's dictionary doesn't fit, the reader tries a smaller one. That
// works for small archives, and for those that never refer far back.
func XZ(l memory.Limit, compressed io.Reader) (io.Reader, error) {
	in := &xzInput{Reader: bufio.NewReader(compressed), limit: l}
	r, err := xz.NewReader(in)
	return &xzOutput{r, in}, err
}

// xzInput inspects each block header before the library sees it, because the library allocates whatever a header asks for.
type xzInput struct {
	*bufio.Reader
	limit    memory.Limit
	last     byte  // the byte that was read last
	tooLarge error // set if this block's dictionary was made smaller
}

// Read implements io.Reader. The library reads a header in two steps: first its length byte, and then the rest.
func (in *xzInput) Read(p []byte) (int, error) {
	const shortest = 7
	if in.last != 0 && len(p) >= shortest {
		if rest, err := in.Peek(int(in.last)*4 + 3); err == nil && binary.LittleEndian.Uint32(rest[len(rest)-4:]) == in.checksum(rest) {
			if err := in.fit(rest); err != nil {
				return 0, err
			}
		}
	}
	n, err := in.Reader.Read(p)
	if n > 0 {
		in.last = p[n-1]
	}
	return n, err
}

// checksum returns the checksum of a header, given all but its first byte.
func (in *xzInput) checksum(rest []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE([]byte{in.last}), crc32.IEEETable, rest[:len(rest)-4])
}

// fit rewrites a buffered header, if necessary, so that its dictionary fits within the limit.
func (in *xzInput) fit(rest []byte) error {
	code := dictionaryOf(rest)
	if code == nil {
		return nil // the library rejects it
	}
	size, err := lzma.DecodeDictCap(*code)
	if err != nil {
		return err
	}
	in.tooLarge = in.limit.Check(size, fmt.Sprintf("an xz dictionary of %d MiB", size/mib), "compress with xz -6")
	if size > memory.Max.Room() {
		return in.tooLarge
	}
	if in.tooLarge != nil {
		*code = lzma.EncodeDictCap(in.limit.Room()+1) - 1 // EncodeDictCap rounds up
		binary.LittleEndian.PutUint32(rest[len(rest)-4:], in.checksum(rest))
	}
	debug.FreeOSMemory() // release the previous block's dictionary
	return nil
}

// dictionaryOf returns the byte of a header that encodes the size of the dictionary, or nil.
func dictionaryOf(rest []byte) *byte {
	const hasCompressedSize, hasSize, lzma2 = 0x40, 0x80, 0x21
	at := 1
	for _, flag := range []byte{hasCompressedSize, hasSize} {
		if rest[0]&flag != 0 {
			_, n := binary.Uvarint(rest[at:])
			at += max(n, -n)
		}
	}
	if at+2 >= len(rest) || rest[at] != lzma2 {
		return nil
	}
	return &rest[at+2]
}

type xzOutput struct {
	io.Reader
	in *xzInput
}

// Read implements io.Reader.
func (out *xzOutput) Read(p []byte) (int, error) {
	n, err := out.Reader.Read(p)
	if err != nil && out.in.tooLarge != nil && strings.Contains(err.Error(), "distance out of range") {
		err = out.in.tooLarge
	}
	return n, err
}
