package upload

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
)

const (
	// imagesSuffix is what ImagesOf appends to a team's name. Team names have no dots, so the suffixed name can't collide with one.
	imagesSuffix = ".images"
	// MaxManifest limits the size of a manifest, in bytes.
	MaxManifest = 128 << 10
	maxConfig   = 4 << 20
	maxLayers   = 128
)

// ImagesOf returns the name under which a team's images are stored. Pass it to the upload methods in place of the team's
// name. Each manifest, config and layer is then stored as an upload, but in a separate folder and with a separate quota.
func ImagesOf(team string) string { return team + imagesSuffix }

// UsedIn returns a function for Folder.Used that reads from s.
func UsedIn(s *store.Store) func(string) map[string]bool {
	return func(name string) map[string]bool {
		team, isImages := strings.CutSuffix(name, imagesSuffix)
		state, _ := s.State(team)
		if isImages {
			return state.UsedImages()
		}
		return state.NeededUploads()
	}
}

// HistoryIn returns a function for Folder.History that reads from s.
func HistoryIn(s *store.Store) func(string) []job.Former {
	return func(name string) []job.Former {
		team, isImages := strings.CutSuffix(name, imagesSuffix)
		state, _ := s.State(team)
		if isImages {
			return state.FormerImages()
		}
		return state.FormerUploads()
	}
}

func isImages(name string) bool { return strings.HasSuffix(name, imagesSuffix) }

type manifest struct {
	mediaType types.MediaType
	// blobs lists the digests of the config and the layers. size is their total size.
	blobs []string
	size  int64
}

func parseManifest(text []byte) (manifest, error) {
	var m v1.Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return manifest{}, fmt.Errorf("it isn't a manifest: %.200s", err.Error())
	}
	parsed := manifest{mediaType: cmp.Or(m.MediaType, types.OCIManifestSchema1)}
	switch {
	case m.SchemaVersion != 2 || !parsed.mediaType.IsImage() || !m.Config.MediaType.IsConfig():
		return manifest{}, errors.New("it isn't the manifest of an OCI or Docker image for one architecture")
	case len(m.Layers) > maxLayers:
		return manifest{}, fmt.Errorf("it has more than %d layers", maxLayers)
	case m.Config.Size > maxConfig:
		return manifest{}, fmt.Errorf("its config has more than %s", job.MiB(maxConfig))
	}
	for _, blob := range append(m.Layers, m.Config) {
		digest := blob.Digest.String()
		if len(blob.URLs) > 0 { // reject it, or agents would download the blob from those URLs instead of the schedulers
			return manifest{}, errors.New("it has a layer that is kept at another address")
		}
		if !job.ValidDigest(digest) || blob.Size <= 0 {
			return manifest{}, errors.New("each layer needs a SHA-256 digest and a size")
		}
		parsed.blobs, parsed.size = append(parsed.blobs, digest), parsed.size+blob.Size
	}
	return parsed, nil
}

// manifest reads this scheduler's copy of a manifest. The error is fs.ErrNotExist if it's missing, and job.ErrInvalid if it's invalid.
func (f *Folder) manifest(images, digest string) (manifest, error) {
	if known, found := f.manifests.Load(f.path(images, digest)); found {
		return known.(manifest), nil //nolint:forcetypeassert // the map holds only manifests
	}
	if err := f.verify(images, digest, MaxManifest); err != nil {
		return manifest{}, err
	}
	content, size, err := f.Open(images, digest)
	if err != nil {
		return manifest{}, err
	}
	defer content.Close()
	if size > MaxManifest {
		return manifest{}, fmt.Errorf("%w: a manifest can have %d KiB", job.ErrInvalid, MaxManifest>>10)
	}
	text, err := io.ReadAll(content)
	if err != nil {
		return manifest{}, err
	}
	m, err := parseManifest(text)
	if err != nil {
		return manifest{}, fmt.Errorf("%w: %w", job.ErrInvalid, err)
	}
	f.manifests.Store(f.path(images, digest), m)
	return m, nil
}

// withBlobs returns the given digests, plus the digests of each image's config and layers. If it returns an error, the
// set may be incomplete, so the caller must not delete anything.
func (f *Folder) withBlobs(team string, used map[string]bool) (_ map[string]bool, errs error) {
	if !isImages(team) {
		return used, nil
	}
	all := maps.Clone(used)
	for digest := range used {
		m, err := f.manifest(team, digest)
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, job.ErrInvalid) {
			errs = errors.Join(errs, err)
		}
		for _, blob := range m.blobs {
			all[blob] = true
		}
	}
	return all, errs
}

// withHistory takes a set of digests from withBlobs, and adds the digests of the team's older versions. It returns the
// new set, and a list of what it has added, newest version first.
func (f *Folder) withHistory(team string, used map[string]bool) (kept map[string]bool, spare []job.Former, errs error) {
	if f.History == nil {
		return used, nil, nil
	}
	kept = maps.Clone(used)
	for _, former := range slices.Backward(f.History(team)) {
		parts, err := f.withBlobs(team, map[string]bool{former.Digest: true})
		errs = errors.Join(errs, err)
		for _, part := range slices.Sorted(maps.Keys(parts)) {
			if !kept[part] {
				kept[part], spare = true, append(spare, job.Former{Digest: part, Replaced: former.Replaced})
			}
		}
	}
	return kept, spare, errs
}

// ImageSize returns the size of an image's config and layers, or 0 if this scheduler can't read its manifest.
func (f *Folder) ImageSize(team, digest string) int64 {
	m, _ := f.manifest(ImagesOf(team), digest)
	return m.size
}

// IsManifest reports whether this scheduler has a valid manifest with the digest.
func (f *Folder) IsManifest(team, digest string) bool {
	_, err := f.manifest(ImagesOf(team), digest)
	return err == nil
}

// SpreadImage checks an image, and returns once a majority of the schedulers has each of its parts.
func (g *Group) SpreadImage(ctx context.Context, image job.ClusterImage) error {
	images := ImagesOf(image.Team)
	m, err := g.obtainManifest(ctx, images, image.Digest)
	for _, digest := range slices.Concat(m.blobs, []string{image.Digest}) {
		if err == nil {
			err = g.Spread(ctx, images, digest)
		}
	}
	if errors.Is(err, uploaduri.ErrMissing) {
		return fmt.Errorf("%w: the schedulers don't have image %s, or not all of it (old versions lose their images when the team "+
			"needs the room); build it again, or send it with `mezzo image push`", job.ErrInvalid, image)
	} else if err != nil {
		return fmt.Errorf("check image %s: %w", image, err)
	}
	return nil
}

func (g *Group) obtainManifest(ctx context.Context, images, digest string) (manifest, error) {
	if err := g.obtain(ctx, images, digest); err != nil {
		return manifest{}, err
	}
	return g.manifest(images, digest)
}
