package process

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"
)

// ErrChecksum is returned by OpenBinary if the file doesn't have the wanted checksum.
var ErrChecksum = errors.New("the checksum does not match")

// Binary is an open program file. Since it's opened only once, the file that is executed is the one that was hashed,
// even if the path changes meanwhile. Linux doesn't protect running scripts from being written to, only programs. So
// there a script is hashed and executed as a copy in memory that can't be changed.
type Binary struct {
	// Path is the path that was opened.
	Path string
	// SHA256 is the file's checksum in lower-case hexadecimal.
	SHA256 string

	file *os.File
	// copy is the path that was opened instead, for a Kept.
	copy string
	// script is set if the file begins with #!. The interpreter opens it again.
	script      bool
	interpreter string
	size        int64
	changed     time.Time
}

// OpenBinary opens a program and computes its checksum. If want isn't empty and differs, it returns ErrChecksum. The
// caller must close the binary.
func OpenBinary(path, want string) (_ *Binary, err error) {
	file, err := openFile(path)
	if err != nil {
		return nil, explainOpen(path, err)
	}
	b := &Binary{Path: path, file: file}
	defer func() {
		if err != nil {
			b.file.Close()
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is a %s, not a program", path, describeMode(info.Mode()))
	}
	if info.Mode().Perm()&0o111 == 0 && checkExecutable {
		return nil, fmt.Errorf("%s is not executable; run chmod +x %s", path, path)
	}
	b.size, b.changed = info.Size(), info.ModTime()
	if err := b.hash(); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if want != "" && b.SHA256 != want {
		return nil, fmt.Errorf("%s: %w: it is %s, and the configuration says %s; "+
			"if you changed the program, run `mezzo plugin lock FILE` or update sha256 in its block", path, ErrChecksum, b.SHA256, want)
	}
	return b, nil
}

func (b *Binary) hash() error {
	h := sha256.New()
	head := make([]byte, 256)
	n, err := b.file.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	line, _, _ := strings.Cut(string(head[:n]), "\n")
	if line, b.script = strings.CutPrefix(line, "#!"); b.script {
		b.interpreter, _, _ = strings.Cut(strings.TrimSpace(line), " ")
		if err := b.seal(); err != nil {
			return err
		}
	}
	if _, err := io.Copy(h, b.file); err != nil {
		return err
	}
	b.SHA256 = hex.EncodeToString(h.Sum(nil))
	return nil
}

// unchanged returns an error if the file was written to since it was opened. The system refuses writes to a running
// program, so a check after the start covers the time between hashing and executing.
func (b *Binary) unchanged() error {
	info, err := b.file.Stat()
	if err != nil {
		return err
	}
	if info.Size() != b.size || !info.ModTime().Equal(b.changed) {
		return fmt.Errorf("%s was changed while it was being started", b.Path)
	}
	return nil
}

// Close closes the file. Processes started from it keep running.
func (b *Binary) Close() error { return b.file.Close() }

// missingError is the path of a program that doesn't exist. It is fs.ErrNotExist.
type missingError string

func (m missingError) Error() string { return "there is no plugin program " + string(m) }

func (missingError) Is(target error) bool { return target == fs.ErrNotExist }

func explainOpen(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return missingError(path)
	}
	return err
}

// explainExecute returns a better error for a program that the system doesn't execute.
func (b *Binary) explainExecute(err error) error {
	switch {
	case b.script && errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("execute %s: the interpreter %q in its first line doesn't exist: %w", b.Path, b.interpreter, err)
	case errors.Is(err, syscall.ENOEXEC):
		return fmt.Errorf("execute %s: it is neither a program for this machine nor a script that begins with #!: %w", b.Path, err)
	default:
		return fmt.Errorf("execute %s: %w", b.Path, err)
	}
}

func describeMode(mode fs.FileMode) string {
	if mode.IsDir() {
		return "folder"
	}
	return "special file"
}
