package download

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// sandbox writes into a folder and never outside, within the limits of room.
type sandbox struct {
	root *os.Root
	room room
}

// write makes a file, with its parent folders. It replaces an existing file.
func (s *sandbox) write(name string, content io.Reader, mode os.FileMode) error {
	if err := s.makeWay(name); err != nil {
		return err
	}
	file, err := s.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if holey, ok := content.(sparse); ok {
		err = holey.writeTo(file, &s.room)
	} else {
		_, err = io.Copy(file, s.room.bound(content))
	}
	if err == nil {
		err = file.Chmod(mode.Perm())
	}
	return errors.Join(err, file.Close())
}

// makeWay counts a new file and makes its parent folders. It removes the file or link with this name, if there is one. A folder is an error.
func (s *sandbox) makeWay(name string) error {
	if err := s.room.takeFile(); err != nil {
		return err
	}
	if err := s.folder(path.Dir(name)); err != nil {
		return err
	}
	info, err := s.root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("'%s' is already a folder", name)
	default:
		return s.root.Remove(name)
	}
}

// folder makes a folder with its parents, unless they exist.
func (s *sandbox) folder(name string) error {
	err := s.makeFolder(name)
	if errors.Is(err, fs.ErrNotExist) {
		if err := s.folder(path.Dir(name)); err != nil {
			return err
		}
		err = s.makeFolder(name)
	}
	return err
}

func (s *sandbox) makeFolder(name string) error {
	if name == "." {
		return nil
	}
	err := s.root.Mkdir(name, 0o755)
	if !errors.Is(err, fs.ErrExist) {
		return errors.Join(err, s.room.takeFile())
	}
	info, err := s.root.Stat(name)
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("'%s' is not a folder", name)
	}
	return err
}

// symlink makes a symbolic link. It may lead anywhere, because s.root never follows one out of the sandbox, and neither does the agent.
func (s *sandbox) symlink(name, to string) error {
	if err := s.makeWay(name); err != nil {
		return err
	}
	return s.root.Symlink(to, name)
}

// link makes a hard link to an existing file.
func (s *sandbox) link(name, to string) error {
	if name == to { // tar was given the file twice
		_, err := s.root.Lstat(name)
		return err
	}
	if err := s.makeWay(name); err != nil {
		return err
	}
	return s.root.Link(to, name)
}

// pipe makes a named pipe.
func (s *sandbox) pipe(name string, mode os.FileMode) error {
	if err := s.makeWay(name); err != nil {
		return err
	}
	if err := makePipe(s.root, name); err != nil {
		return fmt.Errorf("the pipe '%s': %w", name, err)
	}
	return s.root.Chmod(name, mode.Perm())
}

// touch sets a file's modification time, if the archive has one and the file system allows it.
func (s *sandbox) touch(name string, changed time.Time) {
	if !changed.IsZero() {
		_ = s.root.Chtimes(name, changed, changed)
	}
}

// localName returns the path in the sandbox for the name of an archive's entry.
func localName(name string) (string, error) {
	const longest = 4096 // Linux's maximum length of a path
	if len(name) > longest {
		return "", fmt.Errorf("the name of an entry has %d bytes, more than the maximum of %d", len(name), longest)
	}
	local := path.Clean(strings.TrimLeft(filepath.ToSlash(name), "/"))
	if !filepath.IsLocal(local) {
		return "", fmt.Errorf("the entry '%s' lies outside the sandbox", name)
	}
	return local, nil
}
