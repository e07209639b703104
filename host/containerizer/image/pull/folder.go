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
	v1 "github.com/google/go-containerregistry/pkg/v1"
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
	return findInLayout(index, tag.TagStr())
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
func findInLayout(folder, tag string) (*source, error) {
	index, err := layout.ImageIndexFromPath(folder)
	if err != nil {
		return nil, fmt.Errorf("read the OCI layout %s: %w", folder, err)
	}
	image, err := inIndex(index, tag)
	if err != nil {
		return nil, fmt.Errorf("read the OCI layout %s: %w", folder, err)
	}
	digest, err := image.Digest()
	if err != nil {
		return nil, fmt.Errorf("read the OCI layout %s: %w", folder, err)
	}
	return &source{Image: image, origin: folder, repository: folder, digest: digest.String()}, nil
}

// inIndex returns the image for this machine from an index. If tag isn't empty, it's one of the images with that tag.
func inIndex(index v1.ImageIndex, tag string) (v1.Image, error) {
	const tagAnnotation, deepest = "org.opencontainers.image.ref.name", 4
	for range deepest {
		manifest, err := index.IndexManifest()
		if err != nil {
			return nil, err
		}
		var match *v1.Descriptor
		for i, d := range manifest.Manifests {
			tagged := d.Annotations[tagAnnotation]
			right := tag == "" || tagged == tag || tagged == "" && len(manifest.Manifests) == 1
			if right && (d.Platform == nil || d.Platform.Satisfies(platform)) {
				match = &manifest.Manifests[i]
				break
			}
		}
		switch {
		case match == nil:
			return nil, fmt.Errorf("it has no image with the tag %q for %s", tag, platform)
		case !match.MediaType.IsIndex():
			return index.Image(match.Digest)
		}
		if index, err = index.ImageIndex(match.Digest); err != nil {
			return nil, err
		}
		tag = ""
	}
	return nil, errors.New("its indexes are nested too deeply")
}
