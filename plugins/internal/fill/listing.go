//go:build linux

package fill

import (
	"hash/crc64"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// ownNames are the names at the top of a volume or a seed that aren't the user's files.
var ownNames = [...]string{draft, "lost+found", recordFile, intentFile, scratchFile, syncproto.GitFile}

func isOwn(name string) bool { return slices.Contains(ownNames[:], name) }

// The flags of an entry.
const (
	executable = 1 << iota
	directory
	committed
	ignored
	adopted // the volume had this content before a seed did, so it may be a task's data that a user has fetched
)

// entry describes a file or folder that a seed has, or once had. The zero entry stands for no file.
type entry struct {
	size     int64 // of the name and the content
	checksum int64 // of the name, the type, the executable bit and the content
	flags    int64
	brought  int64 // the Order.Deployed of the first seed that had the file
	before   int64 // for an adopted file, its checksum in the previous seed
}

func (e entry) is(flag int64) bool { return e.flags&flag != 0 }

// listing maps names to entries.
type listing map[string]entry

// list describes a folder's files, or only some. It gives up after limit bytes, so that a launch never reads a whole database.
func (f *filler) list(folder *os.Root, only listing, limit int64) (files listing, err error) {
	files = listing{}
	err = fs.WalkDir(folder.FS(), ".", func(name string, found fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if _, isListed := only[name]; isOwn(name) || only != nil && !isListed {
			return skip(found)
		}
		info, err := folder.Lstat(name)
		if err != nil {
			return err
		}
		if limit -= sizeOf(name, info); limit < 0 {
			return unix.EFBIG
		}
		files[name], err = f.describe(folder, name, info, info.Mode()&0o100 != 0)
		return err
	})
	return files, err
}

func skip(found fs.DirEntry) error {
	if found.IsDir() {
		return fs.SkipDir
	}
	return nil
}

func sizeOf(name string, info fs.FileInfo) int64 {
	if info.IsDir() {
		return 0
	}
	return int64(len(name)) + info.Size()
}

// describe returns a file's entry, with the given executable bit.
func (f *filler) describe(folder *os.Root, name string, info fs.FileInfo, isExecutable bool) (e entry, err error) {
	if f.countFile(); info.IsDir() {
		return entry{flags: directory, checksum: -1}, nil
	}
	kind := info.Mode().Type()
	if isExecutable {
		kind, e.flags = kind|0o100, executable
	}
	// SHA-256 would make every container's mezzo-init larger.
	hash := crc64.New(crc64.MakeTable(crc64.ECMA))
	_, _ = io.WriteString(hash, name+"\x00"+kind.String()+strconv.FormatInt(info.Size(), 10)+"\x00") // hashes never fail
	err = f.copyContent(hash, folder, name, info)
	e.size, e.checksum = sizeOf(name, info), int64(hash.Sum64()) //nolint:gosec // only the bits matter
	return e, err
}

func (f *filler) copyContent(to io.Writer, folder *os.Root, name string, info fs.FileInfo) error {
	if info.Mode().Type() == fs.ModeSymlink {
		link, err := folder.Readlink(name)
		_, _ = io.WriteString(to, link)
		return err
	}
	if !info.Mode().IsRegular() {
		return nil
	}
	file, err := folder.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // don't block if a task has just replaced the file with a pipe
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	return f.copyBytes(to, io.LimitReader(file, info.Size()))
}

// These extended attributes on a volume's top folder have the totals of its seeded files. They're all that is known about a
// volume that has no record, because it was filled without User.Syncs, or by release 0.3.0.
const (
	seedAttribute  = "user.mezzo.seed"  // the last seed
	filesAttribute = "user.mezzo.files" // the last seed, plus files left over from earlier seeds
)

// total returns a fingerprint of the files, in the form of the extended attributes.
func (l listing) total() string {
	var all entry
	for _, e := range l {
		if !e.is(directory) {
			all.size, all.checksum = all.size+e.size, all.checksum+e.checksum
		}
	}
	return strconv.FormatInt(all.size, 10) + " " + strconv.FormatUint(uint64(all.checksum), 16) //nolint:gosec // only the bits matter
}

// mark stores the total of a volume's first seed. Not every file system can do that.
func (f *filler) mark(seed *os.Root, top int) error {
	files, err := f.list(seed, nil, math.MaxInt64)
	total := []byte(files.total())
	_, _ = unix.Fsetxattr(top, filesAttribute, total, 0), unix.Fsetxattr(top, seedAttribute, total, 0)
	return err
}

func (u *update) attribute(name string) string {
	var buffer [64]byte
	n, _ := unix.Fgetxattr(int(u.top.Fd()), name, buffer[:])
	return string(buffer[:max(n, 0)])
}

// inferBase finds the last seed's files in a volume that has no record, or returns nil. It succeeds if the seed is the
// same, if no task has changed anything, or if tasks have only added files.
func (u *update) inferBase() listing {
	lastSeed, lastFiles := u.attribute(seedAttribute), u.attribute(filesAttribute)
	if u.filled || u.next.total() == lastSeed {
		return u.next
	}
	size, _, _ := strings.Cut(lastFiles, " ")
	for _, only := range []listing{nil, u.next} {
		if files, err := u.list(u.volume, only, number(size)); err == nil && slices.Contains([]string{lastSeed, lastFiles}, files.total()) {
			return files
		}
	}
	return nil
}

func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
