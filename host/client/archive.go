package client

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// pack writes a tar archive in which the file or folder at from has the given name. It leaves out devices, pipes and sockets.
func pack(w io.Writer, from, name string) error {
	archive := tar.NewWriter(w)
	err := filepath.Walk(from, func(file string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return err
		}
		if file == from && name == "." {
			return nil // the folder that gets the contents keeps its permissions
		}
		return packFile(archive, file, path.Join(name, filepath.ToSlash(strings.TrimPrefix(file, from))), info)
	})
	if err != nil {
		return err
	}
	return archive.Close()
}

func packFile(archive *tar.Writer, file, name string, info fs.FileInfo) error {
	link, _ := os.Readlink(file) // empty for other files
	header, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	header.Name = name
	if err := archive.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if _, err := io.CopyN(archive, f, header.Size); err != nil {
		return fmt.Errorf("copy %s: %w", file, err)
	}
	return nil
}

// unpack reads a tar archive of one file or folder with the given name, and creates that at to. It doesn't trust the archive.
// It calls leftOut for each link that could lead out of the copy.
func unpack(r io.Reader, name, to string, leftOut func(link string)) error {
	archive := tar.NewReader(r)
	first, err := archive.Next()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return err
	case first.Typeflag == tar.TypeReg && strings.HasSuffix(filepath.ToSlash(to), "/"):
		return fmt.Errorf("there is no folder %s; create it first", to)
	case first.Typeflag == tar.TypeReg:
		return unpackFile(os.OpenFile, to, first, archive)
	case first.Typeflag == tar.TypeSymlink:
		return fmt.Errorf("%s is a link to %q; copy that instead", name, first.Linkname)
	case first.Typeflag != tar.TypeDir:
		return fmt.Errorf("%s is neither a regular file nor a folder", name)
	}
	if err := os.MkdirAll(to, first.FileInfo().Mode().Perm()|0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(to)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := unpackEntry(root, name, header, archive); errors.Is(err, errLeadsOut) {
			leftOut(path.Clean(header.Name))
		} else if err != nil {
			return err
		}
	}
}

// unpackEntry creates an entry of the archive's folder in root. It leaves out devices and pipes.
func unpackEntry(root *os.Root, folder string, header *tar.Header, content io.Reader) error {
	inside := func(name string) string { return strings.TrimPrefix(path.Clean(name), folder+"/") }
	name := inside(header.Name)
	switch header.Typeflag {
	case tar.TypeDir:
		return root.MkdirAll(name, header.FileInfo().Mode().Perm()|0o700)
	case tar.TypeReg:
		_ = root.Remove(name) // from an earlier copy
		return unpackFile(root.OpenFile, name, header, content)
	case tar.TypeSymlink:
		return unpackLink(root, name, header.Linkname)
	case tar.TypeLink:
		if target, err := root.Readlink(inside(header.Linkname)); err == nil { // check it again: a relative target depends on the link's folder
			return unpackLink(root, name, target)
		}
		_ = root.Remove(name)
		return root.Link(inside(header.Linkname), name)
	}
	return nil
}

var errLeadsOut = errors.New("the link could lead out of the copy")

// unpackLink creates a symbolic link, unless it could lead out of root. Otherwise, a user who edits a copied file or sends it back would
// change or give away a file of the task's choice.
func unpackLink(root *os.Root, name, target string) error {
	// A ".." after another link could go anywhere. Cleaning leaves them only at the beginning, where they climb the link's real folders.
	target = filepath.Clean(target)
	if path.IsAbs(filepath.ToSlash(target)) || filepath.VolumeName(target) != "" || !filepath.IsLocal(filepath.Join(filepath.Dir(name), target)) {
		return errLeadsOut
	}
	for folder := filepath.Dir(name); folder != "."; folder = filepath.Dir(folder) {
		info, err := root.Lstat(folder)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			return errLeadsOut
		}
	}
	_ = root.Remove(name)
	return root.Symlink(target, name)
}

func unpackFile(open func(string, int, fs.FileMode) (*os.File, error), name string, header *tar.Header, content io.Reader) error {
	f, err := open(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, header.FileInfo().Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return cmp.Or(err, f.Close())
}
