package logship

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// position says how far a stream has been sent.
type position struct {
	Stream string `json:"stream"`
	// File and At are where the next byte is. Rotation changes the file's name.
	File fileID `json:"file"`
	At   int64  `json:"at"`
	// Sent counts the bytes of all files.
	Sent int64 `json:"sent"`
}

// fileID identifies a file. A new file often gets the inode of the one that rotation has just deleted, so it also has the time of
// the file's creation, where that is known.
type fileID struct {
	Inode uint64 `json:"inode"`
	Born  int64  `json:"born"`
}

// piece is some output, and the position after it. gap is set if output before it may be lost.
type piece struct {
	data  []byte
	next  position
	gap   bool
	times []logger.Time
}

// read returns the output at a position. It has no data if there's nothing new.
func (p position) read(sandbox string, buffer []byte) (piece, error) {
	files, err := openSince(filepath.Join(sandbox, p.Stream), p.File)
	defer func() {
		for _, f := range files {
			_ = f.Close() // nothing was written
		}
	}()
	if err != nil || len(files) == 0 {
		return piece{next: p}, err
	}
	oldest := files[len(files)-1]
	gap := p.File != fileID{} && (oldest.id != p.File || oldest.size < p.At)
	for _, f := range slices.Backward(files) {
		if f.id != p.File || f.size < p.At {
			p.File, p.At = f.id, 0
		}
		data, err := p.advance(f, buffer)
		if err != nil || len(data) > 0 {
			return piece{data, p, gap, p.timesOf(f.File, int64(len(data)))}, err
		}
	}
	return piece{next: p, gap: gap}, nil
}

// advance fills the buffer from the position's file. It skips holes, of which a task could make terabytes at no cost. It reads a sparse
// file block by block, because asking where the next hole is can scan the whole file.
func (p *position) advance(f file, buffer []byte) ([]byte, error) {
	filled, n := 0, 0
	for filled < len(buffer) && p.skipHole(f.File) {
		room := buffer[filled:]
		if f.sparse {
			room = room[:min(len(room), int(block-p.At%block))]
		}
		var err error
		n, err = f.ReadAt(room, p.At)
		filled, p.At = filled+n, p.At+int64(n)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
	}
	// An unfinished line waits for the next piece, unless it's long or could have a hole.
	if rest := filled - (bytes.LastIndexByte(buffer[:filled], '\n') + 1); filled == len(buffer) && rest < filled/2 && rest <= n {
		filled, p.At = filled-rest, p.At-int64(rest)
	}
	p.Sent += int64(filled)
	return buffer[:filled], nil
}

// file is an open file of a stream.
type file struct {
	*os.File
	id     fileID
	size   int64
	sparse bool // it takes less space than its size
}

const (
	// block is the smallest hole on most file systems.
	block = 4 << 10
	// maxFiles is how many rotated files of a stream are read.
	maxFiles = 100
	// maxMissing is how many names in a row are missing after the oldest file. During a rotation, one in the middle is.
	maxMissing = 3
)

// openSince opens path, path.1, path.2 and so on, up to the file with an ID. Rotation moves files in the same direction, so none
// is missed. The caller closes the files, also after an error.
func openSince(path string, last fileID) (files []file, err error) {
	for n, missing := 0, 0; n <= maxFiles && missing < maxMissing; n++ {
		name := path
		if n > 0 {
			name += "." + strconv.Itoa(n)
		}
		f, err := open(name)
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			return files, err
		} else if err != nil {
			missing++
			continue
		}
		if files, missing = append(files, f), 0; f.id == last {
			break
		}
	}
	return files, nil
}

// Open opens a task's output file for reading. It refuses a link, a special file, and a file that the sandbox's owner may not read.
func Open(path string) (*os.File, error) {
	f, err := open(path)
	return f.File, err
}

// open opens a file that a task may have replaced. A link could lead to somebody else's file, and a task can rename files
// that it can't read.
func open(path string) (file, error) {
	f, err := openNoLink(path)
	if err != nil {
		return file{}, err
	}
	found, plain := describe(f)
	if !plain {
		return file{}, errors.Join(plainfile.ErrNotRegular, f.Close())
	}
	sandbox, sandboxErr := os.Stat(filepath.Dir(path))
	if info, err := f.Stat(); err != nil || sandboxErr != nil || !plainfile.OwnerMayRead(sandbox, info) {
		return file{}, errors.Join(cmp.Or(err, sandboxErr, plainfile.ErrNotOwn), f.Close())
	}
	return found, nil
}
