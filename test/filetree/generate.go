//go:build linux

// Package filetree makes random trees of files, and compares copies with them. It's an oracle for tests of volumes, so it
// shares no code with the product. It needs root.
package filetree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Generate fills an empty folder with a tree that depends only on the seed. The tree has the given number of entries, of every
// kind that volumes keep, and each has about 30 kB of data. The top folder gets random metadata, too.
func Generate(top string, seed uint64, entries int) error {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0)), folders: []string{top}} //nolint:gosec // tests must repeat
	makers := []func(string) error{g.file, g.folder, g.sparseFile, g.symlink, g.fifo, g.hardLink, g.file}
	for n := range entries {
		path := filepath.Join(pick(&g, g.folders...), g.name(n))
		if err := makers[n%len(makers)](path); err != nil {
			return fmt.Errorf("make %q: %w", path, err)
		}
	}
	for _, path := range append(g.inodes, g.folders...) { // last, because making an entry changes its folder
		if err := g.setMetadata(path); err != nil {
			return fmt.Errorf("set the metadata of %q: %w", path, err)
		}
	}
	return nil
}

type generator struct {
	*rand.Rand

	folders, inodes []string // inodes has one name for each entry that isn't a folder
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) name(n int) string {
	return fmt.Sprint(pick(g, "a", "a", ".", "-", "two words", "größe", "\xff", "line\n", "*[", strings.Repeat("long", 30)), n)
}

func (g *generator) bytes(size int) []byte {
	data := make([]byte, size)
	for n := range data {
		data[n] = byte(g.Uint32()) //nolint:gosec // any bits will do
	}
	return data
}

func (g *generator) folder(path string) error {
	g.folders = append(g.folders, path)
	return os.Mkdir(path, 0o700)
}

func (g *generator) file(path string) error {
	g.inodes = append(g.inodes, path)
	data := g.bytes(pick(g, 0, 1, 512, 4096, g.IntN(10_000), g.IntN(600_000)))
	if g.IntN(4) == 0 {
		clear(data[len(data)/3:])
	}
	return os.WriteFile(path, data, 0o600)
}

func (g *generator) sparseFile(path string) error {
	g.inodes = append(g.inodes, path)
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	size := 1 + g.Int64N(pick[int64](g, 100<<10, 4<<20, 40<<20))
	err = file.Truncate(size)
	for range g.IntN(6) {
		_, failure := file.WriteAt(g.bytes(1+g.IntN(9000)), pick(g, 0, size, g.Int64N(size), g.Int64N(size)))
		err = errors.Join(err, failure)
	}
	return errors.Join(err, file.Close())
}

func (g *generator) symlink(path string) error {
	g.inodes = append(g.inodes, path)
	return os.Symlink(pick(g, "..", "/etc/passwd", g.name(0), strings.Repeat("far/", 70)), path)
}

func (g *generator) fifo(path string) error {
	g.inodes = append(g.inodes, path)
	return unix.Mkfifo(path, 0o600)
}

func (g *generator) hardLink(path string) error { return os.Link(pick(g, g.inodes...), path) }

func (g *generator) setMetadata(path string) error {
	id := func() int { return pick(g, 0, 70, 999, 65534, g.IntN(65536)) }
	info, err := os.Lstat(path)
	if err = errors.Join(err, os.Lchown(path, id(), id())); err != nil {
		return err
	}
	if info.Mode().Type() != os.ModeSymlink {
		err = unix.Chmod(path, pick(g, 0, 0o644, 0o700, 0o2775, 0o4755, 0o1777, g.Uint32N(0o10000)))
	}
	for name, value := range g.attributes(info.Mode()) {
		err = errors.Join(err, unix.Setxattr(path, name, value, 0))
	}
	modified := unix.NsecToTimespec(pick(g, 0, g.Int64N(2e18), g.Int64N(4e18)))
	return errors.Join(err, unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{modified, modified}, unix.AT_SYMLINK_NOFOLLOW))
}

func (g *generator) attributes(mode os.FileMode) map[string][]byte {
	all := map[string][]byte{}
	sometimes := func(possible bool, name string, value []byte) {
		if possible && g.IntN(3) == 0 {
			all[name] = value
		}
	}
	const bindsLowPorts = "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	sometimes(mode.IsRegular() || mode.IsDir(), "user."+pick(g, "note", "a=b%"), g.bytes(pick(g, 0, 5, 300)))
	sometimes(mode.IsRegular() || mode.IsDir(), "system.posix_acl_access", g.acl())
	sometimes(mode.IsDir(), "system.posix_acl_default", g.acl())
	sometimes(mode.IsRegular(), "security.capability", []byte(bindsLowPorts))
	return all
}

// acl returns an ACL as Linux stores it, with entries for the owner, a user, the group, another group, the mask and others.
func (g *generator) acl() []byte {
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for tag := uint32(1); tag <= 0x20; tag *= 2 {
		acl = binary.LittleEndian.AppendUint32(acl, tag|g.Uint32N(8)<<16)
		acl = binary.LittleEndian.AppendUint32(acl, g.Uint32N(65536))
	}
	return acl
}
