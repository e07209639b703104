package download

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"time"
)

// unpackUpload unpacks an upload into a folder of the sandbox, without storing the archive.
func unpackUpload(box *sandbox, folder string, source io.Reader) error {
	folder = cmp.Or(folder, ".")
	if err := box.folder(folder); err != nil {
		return err
	}
	root, err := box.root.OpenRoot(folder)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // nothing is written through it
	content, err := gzip.NewReader(source)
	if err != nil {
		return err
	}
	u, whole := &unpacker{box: &sandbox{root: root, room: box.room}}, newRoom(box.room.config)
	defer func() { box.room = u.box.room }()
	for r := tar.NewReader(whole.bound(content)); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, source) // read the rest, because the digest is only checked at EOF
			return errors.Join(err, u.finish())
		} else if err != nil {
			return err
		}
		header.ModTime = time.Time{} // uploads have no times, and many programs can't deal with files from 1970
		if err := u.tarEntry(r, header); err != nil {
			return err
		}
	}
}
