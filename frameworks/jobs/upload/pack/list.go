package pack

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	plainMode      = 0o644
	executableMode = 0o755
)

type entry struct {
	tar.Header

	// path is where a file is on this machine.
	path string
}

type listing struct {
	root    string
	ignored *ignorer
	omitted fs.FileInfo // can be nil

	entries  []entry
	total    int64
	file     string
	warnings []string
	facts    []byte // nil without Git
}

func list(ctx context.Context, o Options) (*listing, error) {
	root, err := filepath.Abs(o.Source)
	if err == nil {
		root, err = filepath.EvalSymlinks(root)
	}
	var info fs.FileInfo
	if err == nil {
		info, err = os.Stat(root)
	}
	l := &listing{root: root}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s doesn't exist; the source is relative to the job's file", o.Source)
	case err != nil:
		return nil, err
	case info.Mode().IsRegular():
		l.file = filepath.Base(o.Source)
		l.addFile(l.file, root, info)
		return l, nil
	case !info.IsDir():
		return nil, fmt.Errorf("%s is neither a folder nor a file; to use a socket or a device of the agent, mount it with a volume block", o.Source)
	}
	if l.ignored, err = newIgnorer(root, o.All); err != nil {
		return nil, err
	}
	l.omitted, _ = os.Stat(o.Omit) // on error, there's no file to omit
	if err := l.addFolder(ctx, ""); err != nil {
		return nil, err
	}
	if len(l.entries) == 0 && !o.All {
		l.warnings = append(l.warnings, "the folder is empty, or all its files are ignored")
	}
	return l, nil
}

func (l *listing) local(name string) string { return filepath.Join(l.root, filepath.FromSlash(name)) }

func (l *listing) addFolder(ctx context.Context, folder string) error {
	children, err := os.ReadDir(l.local(folder))
	if err != nil {
		return unreadable(folder, err)
	}
	if err := cmp.Or(context.Cause(ctx), l.ignored.enter(l.local(folder), folder)); err != nil {
		return err
	}
	for _, child := range children {
		if name := path.Join(folder, child.Name()); !l.ignored.has(name, child.IsDir()) {
			if err := l.add(ctx, name, child); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *listing) add(ctx context.Context, name string, child fs.DirEntry) error {
	info, err := child.Info()
	switch {
	case err != nil:
		return unreadable(name, err)
	case os.SameFile(info, l.omitted):
	case info.IsDir():
		l.entries = append(l.entries, entry{Header: tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: executableMode}})
		return l.addFolder(ctx, name)
	case info.Mode().IsRegular():
		l.addFile(name, l.local(name), info)
	case info.Mode()&fs.ModeSymlink != 0:
		return l.addLink(name)
	default:
		l.warnings = append(l.warnings, name+" is left out, because it's a socket, a pipe or a device")
	}
	return nil
}

func (l *listing) addFile(name, local string, info fs.FileInfo) {
	e := entry{tar.Header{Typeflag: tar.TypeReg, Name: name, Size: info.Size(), Mode: plainMode}, local}
	if info.Mode()&0o100 != 0 {
		e.Mode = executableMode
	}
	l.entries, l.total = append(l.entries, e), l.total+e.Size
}

// addLink adds a symlink to the listing. It rejects a link that points outside the folder: following the link could
// upload files that the user doesn't expect, and on the agent the link would point to something else.
func (l *listing) addLink(name string) error {
	link := l.local(name)
	to, err := os.Readlink(link)
	if err != nil {
		return unreadable(name, err)
	}
	end, err := filepath.EvalSymlinks(link)
	if err != nil { // the link is dangling
		if end = to; !filepath.IsAbs(to) {
			end = filepath.Join(filepath.Dir(link), to)
		}
	}
	if inside, err := filepath.Rel(l.root, end); err != nil || !filepath.IsLocal(inside) {
		return fmt.Errorf("the link %s leads out of the folder, to %s; replace it with a copy, or list it in %s", name, to, ownIgnoreFile)
	}
	if filepath.IsAbs(to) || !filepath.IsLocal(filepath.Join(path.Dir(name), to)) { // the target depends on the folder's path
		to, _ = filepath.Rel(filepath.Dir(link), end) // rewrite it to work on the agent; Rel can't fail, because both paths are absolute
	}
	l.entries = append(l.entries, entry{Header: tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: filepath.ToSlash(to), Mode: 0o777}})
	return nil
}

// Part is a file or a folder, and its size before it's compressed.
type Part struct {
	Name string
	Size int64
}

func (l *listing) largest() (parts []Part) {
	sizes := map[string]int64{}
	for _, e := range l.entries {
		sizes[strings.SplitAfter(e.Name, "/")[0]] += e.Size
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		parts = append(parts, Part{name, sizes[name]})
	}
	slices.SortStableFunc(parts, func(a, b Part) int { return cmp.Compare(b.Size, a.Size) })
	return parts[:min(len(parts), 3)]
}
