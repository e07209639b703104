//go:build linux

package archive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// maxHeader limits an entry's header together with the extended headers before it.
const maxHeader = 4 << 20

// Offsets in a header block. The fields from sparseAt on exist only in GNU tar's older format for sparse files.
const (
	sizeAt, checksumAt, typeAt       = 124, 148, 156
	sparseAt, extendedAt, realSizeAt = 386, 482, 483
	numberSize                       = 12
)

var errSparseMap = errors.New("the map of a sparse file is invalid, or has too many holes")

// reader reads a tar archive. Package tar would expand holes into zeros, which takes minutes for a terabyte, and it refuses
// files with many holes. So package tar only parses the headers, and reader finds the contents.
type reader struct {
	from    *bufio.Reader
	extents []extent // the unread contents of the current entry
	buffer  []byte
}

// next returns the next entry's header, or io.EOF after the last. The caller must then call readContents.
func (r *reader) next() (*tar.Header, error) {
	raw, err := r.readHeaderBlocks()
	if err != nil {
		return nil, err
	}
	last := raw[len(raw)-tarBlock:]
	oldSparse := last[typeAt] == tar.TypeGNUSparse
	if oldSparse {
		copy(last[checksumAt:], fmt.Sprintf("%06o\x00 ", parseNumber(last[checksumAt:typeAt])+tar.TypeReg-tar.TypeGNUSparse))
		last[typeAt] = tar.TypeReg
	}
	h, err := tar.NewReader(unending{bytes.NewReader(raw)}).Next()
	if err != nil {
		return nil, err
	}
	switch h.Typeflag {
	case tar.TypeLink, tar.TypeSymlink, tar.TypeChar, tar.TypeBlock, tar.TypeDir, tar.TypeFifo:
		h.Size, r.extents = 0, nil
		return h, nil
	}
	numbers, err := r.readMap(h, last, oldSparse)
	if err == nil {
		r.extents, err = extentsOf(numbers, h.Size)
	}
	return h, err
}

// readHeaderBlocks returns an entry's header block, after any extended headers. It leaves out global headers.
func (r *reader) readHeaderBlocks() (raw []byte, _ error) {
	for {
		header, err := r.read(tarBlock)
		if err != nil {
			return nil, err
		}
		if isZeros(header) && len(raw) == 0 {
			return nil, r.readEnd()
		}
		kind, size := header[typeAt], parseNumber(header[sizeAt:][:numberSize])
		if !strings.ContainsRune("xgLK", rune(kind)) {
			return append(raw, header...), nil
		}
		if size < 0 || size > int64(maxHeader-len(raw)) {
			return nil, tar.ErrHeader
		}
		extension, err := r.read(size + padding(size))
		if err != nil {
			return nil, err
		}
		if kind == tar.TypeXHeader { // package tar takes a sparse file of an unknown version for a regular one
			replaceInRecords(extension, sparseRecord+"major=1\n", sparseRecord+"major=X\n")
		}
		if kind != tar.TypeXGlobalHeader {
			raw = append(append(raw, header...), extension...)
		}
	}
}

// readEnd reads the second of the two blocks of zeros that end an archive, and returns io.EOF.
func (r *reader) readEnd() error {
	second, err := r.read(tarBlock)
	if err == nil && !isZeros(second) {
		return tar.ErrHeader
	}
	return cmp.Or(err, io.EOF)
}

func (r *reader) read(size int64) ([]byte, error) {
	data := make([]byte, size)
	_, err := io.ReadFull(unending{r.from}, data)
	return data, err
}

// parseNumber parses a header's number, which is octal, or binary if its first bit is set. It returns -1 for an invalid one.
func parseNumber(field []byte) int64 {
	text, base := "0"+strings.Trim(string(field), " \x00"), 8
	if field[0] == 0x80 {
		text, base = fmt.Sprintf("%x", field[1:]), 16
	}
	number, err := strconv.ParseInt(text, base, 64)
	if err != nil {
		return -1
	}
	return number
}

// readMap returns the offsets and lengths of the parts of a file that the archive has. It gives the header of a sparse
// file the file's real name and size. GNU tar has written four formats for them.
func (r *reader) readMap(h *tar.Header, raw []byte, oldSparse bool) (numbers []int64, err error) {
	switch {
	case oldSparse:
		h.Size = parseNumber(raw[realSizeAt:][:numberSize])
		return r.readOldMap(raw)
	case h.PAXRecords[sparseRecord+"major"] == "X":
		h.Name, h.Size = cmp.Or(h.PAXRecords[sparseRecord+"name"], h.Name), parseDecimal(h.PAXRecords[sparseRecord+"realsize"])
		return r.readTextMap()
	case h.PAXRecords[sparseRecord+"map"] != "": // the formats 0.0 and 0.1, whose name and size package tar has applied
		for text := range strings.SplitSeq(h.PAXRecords[sparseRecord+"map"], ",") {
			numbers = append(numbers, parseDecimal(text))
		}
		return numbers, nil
	case h.PAXRecords[sparseRecord+"major"] != "":
		return nil, errors.New("a sparse file has an unknown format")
	}
	return []int64{0, h.Size}, nil
}

func parseDecimal(text string) int64 {
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return -1
	}
	return number
}

// readOldMap reads a map that begins in the header block, and may go on in further blocks. A flag follows each part.
func (r *reader) readOldMap(header []byte) (numbers []int64, _ error) {
	const perBlock = 21 * 2 * numberSize
	for part := header[sparseAt : extendedAt+1]; len(numbers) <= 2*maxExtents; {
		for ; len(part) > 1 && part[0] != 0; part = part[2*numberSize:] {
			numbers = append(numbers, parseNumber(part[:numberSize]), parseNumber(part[numberSize:2*numberSize]))
		}
		if part[len(part)-1] == 0 {
			return numbers, nil
		}
		next, err := r.read(tarBlock)
		if err != nil {
			return nil, err
		}
		part = next[:perBlock+1]
	}
	return nil, errSparseMap
}

// readTextMap reads a map of the format 1.0, which comes before the contents: a count, and then the numbers, one on each line.
func (r *reader) readTextMap() (numbers []int64, _ error) {
	var length int64
	for len(numbers) == 0 || int64(len(numbers)) <= 2*numbers[0] {
		line, err := r.from.ReadSlice('\n')
		if err != nil {
			return nil, explainEnd(err)
		}
		length += int64(len(line))
		if numbers = append(numbers, parseDecimal(string(line[:len(line)-1]))); numbers[0] < 0 || numbers[0] > maxExtents {
			return nil, errSparseMap
		}
	}
	_, err := r.read(padding(length))
	return numbers[1:], err
}

// extentsOf pairs up offsets and lengths. It checks that the extents are in order, and lie in a file of the given size.
func extentsOf(numbers []int64, size int64) (extents []extent, _ error) {
	if size < 0 || size > 1<<62 {
		return nil, errors.New("a file's size is out of range")
	}
	for end := int64(0); len(numbers) >= 2; numbers = numbers[2:] {
		x := extent{numbers[0], numbers[1]}
		if x.offset < end || x.length < 0 || x.length > size-x.offset {
			return nil, errSparseMap
		}
		extents, end = append(extents, x), x.end()
	}
	return extents, nil
}

// readContents passes the current entry's data to use. As with readData, the data comes in whole blocks.
func (r *reader) readContents(ctx context.Context, size int64, use dataFunc) error {
	var start, end int64 // the part of the file that is in the buffer
	flush := func() error {
		data := r.buffer[:min(roundUp(end), size)-start]
		clear(data[end-start:])
		return cmp.Or(ctx.Err(), use(start, data))
	}
	for _, x := range r.extents {
		for at := x.offset; at < x.end(); at = end {
			if at > roundUp(end) || at == start+bufferSize {
				if err := flush(); err != nil {
					return err
				}
				start, end = roundDown(at), roundDown(at)
			}
			clear(r.buffer[end-start : at-start])
			end = min(x.end(), start+bufferSize)
			if _, err := io.ReadFull(unending{r.from}, r.buffer[at-start:end-start]); err != nil {
				return err
			}
		}
	}
	if _, err := r.read(padding(lengthOf(r.extents))); err != nil {
		return err
	}
	return flush()
}

// unending is a reader that turns EOF into an error, so that an archive that is cut off between two entries doesn't seem complete.
type unending struct{ io.Reader }

// Read implements io.Reader.
func (u unending) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	return n, explainEnd(err)
}

func explainEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the archive is truncated")
	}
	return err
}

// checkRest checks that only zeros follow the archive's end. Without this check, a disk image could pass for an empty archive.
func checkRest(ctx context.Context, rest io.Reader) error {
	buffer := make([]byte, 32<<10)
	for ctx.Err() == nil {
		n, err := rest.Read(buffer)
		switch {
		case !isZeros(buffer[:n]):
			return errors.New("this isn't a tar archive, or other data follows its end")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return explainEnd(err)
		}
	}
	return ctx.Err()
}
