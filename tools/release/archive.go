package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
)

// archive writes the package for machines without dpkg or rpm. It has nothing in /etc, so unpacking it replaces no configuration.
func (r *release) archive(w io.Writer) error {
	compressed := gzip.NewWriter(w)
	files := tar.NewWriter(compressed)
	err := r.addFiles(files, func(f file) bool { return strings.HasPrefix(f.path, "/usr") })
	return errors.Join(err, files.Close(), compressed.Close())
}

func (r *release) addFiles(w *tar.Writer, wanted func(file) bool) (err error) {
	for _, f := range r.files {
		header := tar.Header{Name: f.path[1:], Mode: int64(f.mode.Perm())}
		var data []byte
		switch {
		case !wanted(f):
			continue
		case f.mode.IsDir():
			header.Typeflag = tar.TypeDir
		case f.mode.Type() == fs.ModeSymlink:
			header.Typeflag, header.Linkname = tar.TypeSymlink, f.source
		default:
			data, err = os.ReadFile(f.source)
		}
		if err := errors.Join(err, r.add(w, header, data)); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) add(w *tar.Writer, header tar.Header, data []byte) error {
	header.Size, header.ModTime = int64(len(data)), r.time
	if err := w.WriteHeader(&header); err != nil {
		return err
	}
	_, err := w.Write(data)
	return err
}
