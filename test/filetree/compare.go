//go:build linux

package filetree

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// facts is what a copy must keep of an entry.
type facts struct {
	Mode, UID, GID uint32
	Modified       unix.Timespec
	Size           int64
	Checksum       uint32
	Target         string // of a symbolic link
	FirstName      string // of the inode
	Attributes     string
}

// Compare returns an error that lists the entries in which a copy differs from the original.
func Compare(original, copied string) error {
	want, wantErr := describe(original)
	got, gotErr := describe(copied)
	if err := errors.Join(wantErr, gotErr); err != nil {
		return err
	}
	either := maps.Clone(want)
	maps.Copy(either, got)
	var differences []error
	for _, name := range slices.Sorted(maps.Keys(either)) {
		if got[name] != want[name] {
			differences = append(differences, fmt.Errorf("%q:\n\tgot  %#v\n\twant %#v", name, got[name], want[name]))
		}
	}
	if len(differences) > 0 {
		return fmt.Errorf("%d entries differ, such as:\n%w", len(differences), errors.Join(differences[:min(len(differences), 5)]...))
	}
	return nil
}

func describe(top string) (map[string]facts, error) {
	all, firstNames := map[string]facts{}, map[uint64]string{}
	return all, filepath.WalkDir(top, func(path string, e fs.DirEntry, err error) error {
		var s unix.Stat_t
		if err := errors.Join(err, unix.Lstat(path, &s)); err != nil {
			return err
		}
		name := "." + strings.TrimPrefix(path, top)
		if firstNames[s.Ino] == "" {
			firstNames[s.Ino] = name
		}
		f := facts{Mode: s.Mode, UID: s.Uid, GID: s.Gid, Modified: s.Mtim, FirstName: firstNames[s.Ino]}
		if f.Attributes, err = attributesOf(path); err != nil {
			return err
		}
		switch e.Type() {
		case 0:
			f.Size, f.Checksum, err = contentsOf(path)
		case fs.ModeSymlink:
			f.Target, err = os.Readlink(path)
		}
		all[name] = f
		return err
	})
}

func contentsOf(path string) (size int64, checksum uint32, _ error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer file.Close()
	hash := crc32.NewIEEE()
	size, err = io.Copy(hash, file)
	return size, hash.Sum32(), err
}

func attributesOf(path string) (string, error) {
	buffer := make([]byte, 4096)
	n, err := unix.Llistxattr(path, buffer)
	if err != nil {
		return "", err
	}
	var all []string
	for name := range strings.SplitSeq(string(buffer[:n]), "\x00") {
		if name == "" || name == "security.selinux" {
			continue
		}
		size, err := unix.Lgetxattr(path, name, buffer)
		if err != nil {
			return "", err
		}
		all = append(all, fmt.Sprintf("%s=%x", name, buffer[:size]))
	}
	slices.Sort(all)
	return strings.Join(all, " "), nil
}
