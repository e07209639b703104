// Package trash removes folders whose content isn't trusted, such as sandboxes. It may import only internal/sys/plainfile.
package trash

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Remove removes a folder with everything in it, and then its parents below root that are empty. It needs constant
// memory, a constant number of file descriptors and no disk space, however deep the folder is and however many files it
// contains. It doesn't follow links, and doesn't touch file systems that are mounted in the folder. If something can't
// be removed, Remove removes the rest and returns an error.
func Remove(root, dir string) error {
	below, err := filepath.Rel(root, dir)
	if err != nil || !filepath.IsLocal(below) || below == "." {
		return fmt.Errorf("%s is not below %s", dir, root)
	}
	if err := withPrivileges(func() error { return remove(dir) }); err != nil {
		return err
	}
	removeParents(root, dir, os.Remove)
	return nil
}

// removeParents removes the empty folders between root and dir. It first checks that a folder is empty, because even a failed removal locks
// the folder's parent while it waits for the folder. A task can prolong that wait, and block others who need the parent.
func removeParents(root, dir string, remove func(string) error) {
	for parent := filepath.Dir(dir); strings.HasPrefix(parent, root+string(filepath.Separator)); parent = filepath.Dir(parent) {
		if hasEntries(parent) {
			return
		}
		if err := remove(parent); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return // it has just got a new entry
		}
	}
}

func hasEntries(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // only read from
	names, _ := f.Readdirnames(1)
	return len(names) > 0
}

func remove(dir string) error {
	if removeSmall(dir) {
		return nil
	}
	parent, err := os.OpenRoot(filepath.Dir(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer parent.Close() //nolint:errcheck // nothing is written through it
	name := filepath.Base(dir)
	if err := parent.Remove(name); err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := empty(parent, name); err != nil {
		return err
	}
	return parent.Remove(name)
}

// Empty is like Remove, but keeps the folder itself. Afterwards, only this process's user can enter it, and it has no ACLs.
func Empty(dir string) error {
	if runtime.GOOS == "windows" {
		return withPrivileges(func() error { return emptyOnWindows(dir) })
	}
	parent, err := os.OpenRoot(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer parent.Close() //nolint:errcheck // nothing is written through it
	if err := empty(parent, filepath.Base(dir)); err != nil {
		return err
	}
	return removeACLs(dir)
}

// emptyOnWindows leaves permissions as they are, because all tasks have the agent's user. At the top of a drive, it also leaves
// the folder that belongs to Windows.
func emptyOnWindows(dir string) error {
	top, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer top.Close() //nolint:errcheck // nothing is written through it
	if filepath.Dir(dir) == dir {
		return sweep(top, "System Volume Information")
	}
	return sweep(top, "")
}

func empty(parent *os.Root, name string) error {
	unlock(parent, name)
	if err := seize(parent, name); err != nil {
		return err
	}
	top, err := parent.OpenRoot(name)
	if err != nil {
		return err
	}
	defer top.Close() //nolint:errcheck // nothing is written through it
	return sweep(top, "")
}

// sweep removes everything in a folder, except for the entry named keep.
func sweep(top *os.Root, keep string) error {
	r := &remover{top: top, keep: keep, mark: "removing-" + strconv.FormatInt(time.Now().UnixNano(), 36) + "-"}
	r.run()
	if r.err != nil {
		return fmt.Errorf("%d files or folders could not be removed from %s, the first because: %w", r.failed, top.Name(), r.err)
	}
	return nil
}

// remover empties a folder. It moves all folders below to the top before it empties them, so the depth doesn't matter.
type remover struct {
	top  *os.Root
	keep string
	// Moved folders are named mark and a number.
	mark   string
	moved  int
	failed int
	err    error // the first error
}

func (r *remover) run() {
	r.clear(".")
	for i := 0; i < r.moved; i++ {
		r.clear(r.mark + strconv.Itoa(i))
	}
}

func (r *remover) note(err error) {
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return
	}
	if r.failed++; r.err == nil {
		r.err = err
	}
}

// clear empties a folder and removes it, unless it's the top.
func (r *remover) clear(name string) {
	before := r.failed
	// While files are being removed, some file systems skip others in the listing.
	for r.failed == before && r.empty(name) {
		if name != "." && r.top.Remove(name) == nil {
			return
		}
	}
	if r.failed == before && name != "." {
		r.note(insist(func() error { return r.top.Remove(name) }, r.top, name))
	}
}

// empty removes or moves everything in a folder, and reports whether there was anything.
func (r *remover) empty(name string) (found bool) {
	folder, err := open(r.top, name)
	if err != nil {
		r.note(err)
		return false
	}
	defer folder.Close() //nolint:errcheck // nothing is written through it
	r.note(each(folder, func(e fs.DirEntry) {
		if name == "." && (e.Name() == r.keep || strings.HasPrefix(e.Name(), r.mark)) {
			return
		}
		found = true
		inner := filepath.Join(name, e.Name())
		r.note(insist(func() error {
			kept := folder.Remove(e.Name())
			if kept == nil || !e.IsDir() {
				return kept
			}
			if err := r.move(inner); err == nil || runtime.GOOS != "linux" || !errors.Is(kept, syscall.ENOTEMPTY) { // a mount point is busy instead
				return err
			}
			return emptyInPlace(folder, e.Name()) // the new name needs space, and a task may have left none on the disk or in its quota
		}, r.top, name, inner))
	}))
	return found
}

// open seizes a folder and opens it.
func open(parent *os.Root, name string) (folder *os.Root, err error) {
	err = insist(func() (err error) {
		if err = seize(parent, name); err == nil {
			folder, err = parent.OpenRoot(name)
		}
		return err
	}, parent, name)
	return folder, err
}

// seize takes ownership of a folder. Otherwise another task that still has it open could fill it faster than it's
// emptied.
func seize(root *os.Root, name string) error {
	if runtime.GOOS == "windows" { // Windows has no Unix owners or modes
		return nil
	}
	if err := root.Lchown(name, os.Geteuid(), os.Getegid()); err != nil {
		return err
	}
	return root.Chmod(name, 0o700)
}

// move moves a folder to the top. It returns an error if something is mounted there.
func (r *remover) move(name string) error {
	to := r.mark + strconv.Itoa(r.moved)
	err := r.top.Rename(name, to)
	if errors.Is(err, syscall.EXDEV) && admitProjects(r.top) {
		err = r.top.Rename(name, to)
	}
	if err == nil {
		r.moved++
	}
	return err
}

// each calls f for every entry of a folder. f may remove the entry.
func each(folder *os.Root, f func(fs.DirEntry)) error {
	list, err := folder.Open(".")
	if err != nil {
		return err
	}
	defer list.Close() //nolint:errcheck // only read from
	const atOnce, yieldEvery = 1024, 16
	for {
		entries, err := list.ReadDir(atOnce)
		for i, e := range entries {
			if f(e); i%yieldEvery == yieldEvery-1 {
				runtime.Gosched() // a tenant can cause many long deletions at once, and the agent's other work would wait 10 ms for each
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// insist calls do. If that isn't permitted, insist unlocks the files and folders and calls do again.
func insist(do func() error, root *os.Root, names ...string) error {
	err := do()
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	for _, name := range names {
		unlock(root, name)
	}
	return do()
}

// unlock tries to remove what protects a file or folder: its attributes, and a folder's mode. It doesn't change a
// file that has other names, because somebody else may use it.
func unlock(root *os.Root, name string) {
	info, err := root.Lstat(name)
	if err != nil || !info.IsDir() && (!info.Mode().IsRegular() || links(info) > 1) {
		return
	}
	clearAttributes(root, name)
	if info.IsDir() {
		_ = root.Chmod(name, 0o700)
	}
}
