//go:build linux || windows

package pull

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// findInFolder looks for an image in a folder: for team/app:2 in the archive team/app:2.tar, as `docker save` writes it, and then
// in the OCI layout team/app.
func (p *puller) findInFolder(folder string) (*source, error) {
	ref, err := parseName(p.job.Name)
	if err != nil {
		return nil, err
	}
	tag, ok := ref.(name.Tag)
	if !ok {
		return nil, fmt.Errorf("images from the folder %s have tags, and %q has a digest", folder, p.job.Name)
	}
	// As on Docker Hub, library/app is the same as app. But library/team/app isn't team/app, which a policy may deny.
	repository := tag.RepositoryStr()
	if strings.Count(repository, "/") == 1 {
		repository = strings.TrimPrefix(repository, "library/")
	}
	archive := filepath.Join(folder, repository+":"+tag.TagStr()+".tar")
	if info, err := os.Stat(archive); err == nil {
		return findInArchive(archive, info)
	}
	index := filepath.Join(folder, repository)
	if _, err := os.Stat(filepath.Join(index, "index.json")); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is neither the archive %s nor the OCI layout %s", archive, index)
	}
	return p.findInLayout(index, tag.TagStr())
}

func findInArchive(archive string, info fs.FileInfo) (*source, error) {
	image, err := tarball.ImageFromPath(archive, nil)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", archive, err)
	}
	// An archive has no manifest with the digests of compressed layers. docker calls this digest the image's ID.
	id, err := image.ConfigName()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", archive, err)
	}
	version := fmt.Sprintf("%s %d %d", archive, info.ModTime().UnixNano(), info.Size()) // another one may name other layers
	return &source{Image: image, origin: archive, repository: version, digest: id.String()}, nil
}

// findInLayout returns the image with the tag from an OCI layout, or its only image.
func (p *puller) findInLayout(folder, tag string) (*source, error) {
	index, err := layout.ImageIndexFromPath(folder)
	if err != nil {
		return nil, fmt.Errorf("read the OCI layout %s: %w", folder, err)
	}
	image, outer, err := inIndex(index, tag, p.machine())
	if err != nil {
		return nil, fmt.Errorf("read the OCI layout %s: %w", folder, err)
	}
	digest, err := image.Digest()
	if err != nil {
		return nil, fmt.Errorf("read the OCI layout %s: %w", folder, err)
	}
	return &source{Image: image, origin: folder, repository: folder, digest: digest.String(), index: outer}, nil
}
