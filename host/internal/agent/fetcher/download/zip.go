package download

import (
	"archive/zip"
	"compress/bzip2"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory/capped"
)

func (u *unpacker) zip(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	r, err := capped.Zip(u.box.room.config.Memory, file, info.Size())
	if err != nil {
		return err
	}
	const methodBzip2 = 12
	r.RegisterDecompressor(methodBzip2, func(r io.Reader) io.ReadCloser { return io.NopCloser(bzip2.NewReader(r)) })
	for _, entry := range r.File {
		if err := u.zipEntry(entry); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) zipEntry(entry *zip.File) error {
	if !madeOnUnix(entry) && !strings.Contains(entry.Name, "/") { // some Windows tools write backslashes
		entry.Name = strings.ReplaceAll(entry.Name, `\`, "/")
	}
	name, err := u.admit(entry.Name)
	if err != nil {
		return err
	}
	mode := zipMode(entry)
	if mode.IsDir() {
		return u.folder(name, mode, entry.Modified)
	}
	content, err := entry.Open()
	if err != nil {
		return fmt.Errorf("the entry '%s': %w", entry.Name, err)
	}
	defer content.Close() //nolint:errcheck // only read from
	if mode&os.ModeSymlink == 0 {
		return u.file(name, content, mode, entry.Modified) // pipe entries become files too, because `zip - -` stores stdin as a pipe
	}
	const longest = 4096
	to, err := io.ReadAll(io.LimitReader(content, longest))
	if err != nil {
		return err
	}
	return u.box.symlink(name, string(to))
}

func madeOnUnix(entry *zip.File) bool {
	const unix, macOS = 3, 19
	system := entry.CreatorVersion >> 8
	return system == unix || system == macOS
}

// zipMode returns an entry's mode. Archives from Java and Windows have no modes, so their entries get unzip's defaults.
func zipMode(entry *zip.File) os.FileMode {
	const dosReadOnly, dosFolder = 0x01, 0x10
	switch {
	case madeOnUnix(entry) && entry.ExternalAttrs>>16 != 0:
		return entry.Mode()
	case strings.HasSuffix(entry.Name, "/") || entry.ExternalAttrs&dosFolder != 0:
		return os.ModeDir | 0o755
	case entry.ExternalAttrs&dosReadOnly != 0:
		return 0o444
	}
	return 0o644
}
