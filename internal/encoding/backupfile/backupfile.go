// Package backupfile reads and writes the file that `mezzo cluster backup` creates: a gzipped tar archive whose checksum reveals
// damage. The masters or the job scheduler encrypt each part beforehand, so no key is needed to create or verify the file.
//
// The package imports only the standard library, so the commands of the host and of the job scheduler can use it.
package backupfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// The names of the parts.
const (
	// Registry is a backup of the registry, encrypted as a whole.
	Registry = "registry"
	// Jobs is a backup of the job scheduler's store.
	Jobs = "jobs.json"
	// Uploads is the name prefix of the parts that hold uploads: uploads/TEAM/DIGEST. A part is empty if the schedulers had lost the upload.
	Uploads = "uploads/"
)

// ContentType is the content type of a response that contains an archive.
const ContentType = "application/gzip"

const gzipMagic = "\x1f\x8b"

var (
	// ErrOtherFormat means that a file doesn't begin like an archive. It may be a backup of only the registry, or only the jobs.
	ErrOtherFormat = errors.New("it isn't from `mezzo cluster backup`")
	// ErrDamaged means that an archive can't be read to its end.
	ErrDamaged = errors.New("the backup is damaged or incomplete")
)

// Part is a file in an archive.
type Part struct {
	Name    string
	Size    int64
	Content io.Reader
}

// InMemory returns a part whose content is data.
func InMemory(name string, data []byte) Part {
	return Part{Name: name, Size: int64(len(data)), Content: bytes.NewReader(data)}
}

// Upload reports whether the part is an upload, and if so, returns its team and digest.
func (p Part) Upload() (team, digest string, isUpload bool) {
	rest, isUpload := strings.CutPrefix(p.Name, Uploads)
	at := strings.LastIndex(rest, "/")
	if !isUpload || at < 0 {
		return "", "", false
	}
	return rest[:at], rest[at+1:], true
}

// Writer writes an archive, which is complete only after Close.
type Writer struct {
	checked *gzip.Writer
	parts   *tar.Writer
}

// NewWriter begins an archive.
func NewWriter(w io.Writer) *Writer {
	checked, _ := gzip.NewWriterLevel(w, gzip.NoCompression) // the level is valid, and encrypted data doesn't shrink
	return &Writer{checked: checked, parts: tar.NewWriter(checked)}
}

// Add appends a part.
func (w *Writer) Add(p Part) error {
	if err := w.parts.WriteHeader(&tar.Header{Name: p.Name, Size: p.Size, Mode: 0o600, ModTime: time.Now()}); err != nil {
		return err
	}
	_, err := io.CopyN(w.parts, p.Content, p.Size)
	return err
}

// Close ends the archive. It doesn't close the underlying writer.
func (w *Writer) Close() error { return cmp.Or(w.parts.Close(), w.checked.Close()) }

// Each calls visit with each part of an archive. The checksum comes last, so the parts can be trusted only if Each returns nil.
func Each(r io.Reader, visit func(Part) error) error {
	buffered := bufio.NewReader(r)
	if first, _ := buffered.Peek(len(gzipMagic)); !strings.HasPrefix(gzipMagic, string(first)) {
		return ErrOtherFormat
	}
	checked, err := gzip.NewReader(buffered)
	if err != nil {
		return damaged(err)
	}
	for parts := tar.NewReader(checked); ; {
		header, err := parts.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return damaged(err)
		}
		if err := visit(Part{Name: header.Name, Size: header.Size, Content: content{parts}}); err != nil {
			return err
		}
	}
	if _, err := io.Copy(io.Discard, checked); err != nil {
		return damaged(err)
	}
	return nil
}

func damaged(cause error) error { return fmt.Errorf("%w (%w)", ErrDamaged, cause) }

// content wraps read errors in ErrDamaged, so that a caller that copies a part can tell a damaged archive from a full disk.
type content struct{ io.Reader }

// Read implements io.Reader.
func (c content) Read(into []byte) (int, error) {
	n, err := c.Reader.Read(into)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, damaged(err)
	}
	return n, err
}

// EachInFile is like Each, for a file.
func EachInFile(path string, visit func(Part) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return Each(file, visit)
}

// ReadPart verifies a whole backup file, and returns the named part, which is Registry or Jobs.
func ReadPart(path, name string) (data []byte, _ error) {
	err := EachInFile(path, func(p Part) (err error) {
		_, _, isUpload := p.Upload()
		switch {
		case p.Name == name:
			data, err = io.ReadAll(p.Content)
		case p.Name != Registry && p.Name != Jobs && !isUpload:
			err = fmt.Errorf("it has the unknown part %.100q, so it's from a later release, or no backup of a cluster", p.Name)
		}
		return err
	})
	if err == nil && data == nil {
		err = damaged(fmt.Errorf("it has no part %q", name))
	}
	return data, err
}
