// Package pack creates an upload's archive. The same files give the same bytes on every machine, because the archive has
// only names, contents and executable bits, and no times or owners. Only the command line imports this package.
package pack

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/klauspost/compress/gzip" // the standard gzip's output varies between Go versions, which would change the digest
)

// ErrTooLarge means that an archive would exceed Options.MaxSize.
var ErrTooLarge = errors.New("it's too large")

// Options say what to pack.
type Options struct {
	// Source is a folder or a file. It can be a link to one.
	Source string
	// All includes .git and the files that .gitignore excludes.
	All bool
	// Git adds what Git says about the files, for an upload that updates a volume; see syncproto.GitFile.
	Git bool
	// Omit is the path of a file to leave out of the folder, or "".
	Omit string
	// MaxSize limits the archive's size in bytes. 0 means no limit.
	MaxSize int64
	// Progress, if set, is called with the number of file bytes packed so far, and the total.
	Progress func(done, total int64)
}

// Archive describes what has been packed. After ErrTooLarge, only Largest is set.
type Archive struct {
	Digest string
	Size   int64
	// Files counts the files and links.
	Files int
	// File is the name of the only entry, if the source is a file.
	File string
	// Warnings describe the files that were skipped even though the user didn't exclude them.
	Warnings []string
	// Largest has the largest top-level files and folders.
	Largest []Part
}

// Write writes a tar archive that is compressed with gzip.
func Write(ctx context.Context, w io.Writer, o Options) (Archive, error) {
	l, err := list(ctx, o)
	if err != nil {
		return Archive{}, err
	}
	if o.Git {
		l.askGit(ctx)
	}
	hash := sha256.New()
	out := &limitedWriter{to: io.MultiWriter(w, hash), limit: o.MaxSize}
	if err := l.write(ctx, out, o.Progress); err != nil {
		return Archive{Largest: l.largest()}, err
	}
	a := Archive{Digest: fmt.Sprintf("sha256:%x", hash.Sum(nil)), Size: out.size, File: l.file, Warnings: l.warnings}
	for _, e := range l.entries {
		if e.Typeflag != tar.TypeDir {
			a.Files++
		}
	}
	return a, nil
}

func (l *listing) write(ctx context.Context, w io.Writer, progress func(done, total int64)) error {
	buffered := bufio.NewWriterSize(w, 64<<10)
	compressed := gzip.NewWriter(buffered)
	archive := tar.NewWriter(compressed)
	var done int64
	content := writerFunc(func(p []byte) (int, error) {
		if done += int64(len(p)); progress != nil {
			progress(done, l.total)
		}
		n, err := archive.Write(p)
		return n, cmp.Or(err, context.Cause(ctx))
	})
	for _, e := range l.entries {
		var err error
		if e.Typeflag == tar.TypeReg {
			err = writeFile(archive, content, e)
		} else {
			err = archive.WriteHeader(&e.Header)
		}
		if err != nil {
			return err
		}
	}
	return cmp.Or(l.writeFacts(archive), archive.Close(), compressed.Close(), buffered.Flush())
}

func writeFile(archive *tar.Writer, content io.Writer, e entry) error {
	file, err := os.Open(e.path)
	if err != nil {
		return unreadable(e.Name, err)
	}
	defer file.Close()
	r := bufio.NewReader(file)
	if runtime.GOOS == "windows" { // Windows has no executable bit
		if start, _ := r.Peek(4); strings.HasPrefix(string(start), "#!") || string(start) == "\x7fELF" {
			e.Mode = executableMode
		}
	}
	if err := archive.WriteHeader(&e.Header); err != nil {
		return err
	}
	_, err = io.CopyN(content, r, e.Size)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s has shrunk while it was being read; try again", e.Name)
	}
	return err
}

func unreadable(name string, err error) error {
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	return fmt.Errorf("read %s: %w; make it readable, or list it in %s", filepath.FromSlash(path.Clean(name)), err, ownIgnoreFile)
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

type limitedWriter struct {
	to          io.Writer
	size, limit int64
}

// Write implements io.Writer.
func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.size += int64(len(p)); w.limit > 0 && w.size > w.limit {
		return 0, ErrTooLarge
	}
	return w.to.Write(p)
}
