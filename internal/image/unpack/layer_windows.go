package unpack

import (
	"archive/tar"
	"bufio"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// Layer checks a layer's tar archive against the limits and keeps it as it is. It returns when the archive is on the disk.
func Layer(folder string, archive io.Reader, room *Room) error {
	f, err := os.Create(filepath.Join(folder, image.Archive))
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(f, 1<<20)
	for entries := tar.NewReader(io.TeeReader(archive, out)); err == nil; {
		if _, err = entries.Next(); err == nil {
			_, err = io.Copy(io.Discard, room.bound(entries))
			err = cmp.Or(err, room.takeFile())
		}
	}
	if errors.Is(err, io.EOF) {
		err = errors.Join(out.Flush(), f.Sync())
	}
	return errors.Join(err, f.Close())
}

// ACI returns an error, because there are no appc images for Windows.
func ACI(string, io.Reader, *Room) ([]byte, error) { return nil, errors.New("appc images need Linux") }

// Copy returns an error, because the layers of Windows aren't plain folders.
func Copy([]string, string) error { return errors.ErrUnsupported }
