//go:build linux

package unpack

import (
	"archive/tar"
	"errors"
	"io"
	"path"
	"strings"
)

// ACI unpacks an appc image into an empty folder: the folder rootfs in its archive, in the way of Layer. It returns the image's
// manifest.
func ACI(folder string, archive io.Reader, room *Room) (manifest []byte, err error) {
	const rootfs, largest = "/rootfs/", 1 << 20
	return manifest, inRoot(folder, func() error {
		u := &unpacker{room: room}
		err := u.all(tar.NewReader(archive), func(h *tar.Header, content io.Reader) (err error) {
			if path.Join("/", h.Name) == "/manifest" {
				if h.Size > largest {
					return errors.New("it is too large")
				}
				manifest, err = io.ReadAll(content)
				return err
			}
			below, ok := strings.CutPrefix(path.Join("/", h.Name), rootfs)
			if !ok {
				return nil
			}
			h.Name = below
			if h.Typeflag == tar.TypeLink {
				if h.Linkname, ok = strings.CutPrefix(path.Join("/", h.Linkname), rootfs); !ok {
					return errors.New("it is a link to a file outside of rootfs")
				}
			}
			return u.entry(h, content)
		})
		if err != nil {
			return err
		}
		return u.finish()
	})
}
