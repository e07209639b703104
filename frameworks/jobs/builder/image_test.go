package builder

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/compression"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Docker saves layers as they are in its store: uncompressed, or as some registry had them.
func TestDigestDependsOnlyOnContent(t *testing.T) {
	t.Parallel()
	content := must(random.Layer(100_000, types.DockerLayer))
	known, ids := digests(t.TempDir()), map[string]bool{}
	for _, saved := range []v1.Layer{
		static.NewLayer(must(io.ReadAll(must(content.Uncompressed()))), types.DockerUncompressedLayer),
		must(tarball.LayerFromOpener(content.Uncompressed, tarball.WithCompressionLevel(9))),
		must(tarball.LayerFromOpener(content.Uncompressed, tarball.WithCompression(compression.ZStd))),
	} {
		path := filepath.Join(t.TempDir(), "image.tar")
		if err := tarball.WriteToFile(path, name.MustParseReference("app"), must(mutate.AppendLayers(empty.Image, saved))); err != nil {
			t.Fatal(err)
		}
		for _, cache := range []digests{"", known} {
			image := must(readImage(t.Context(), path, cache))
			if err := validate.Image(image); err != nil {
				t.Error(err)
			}
			ids[image.ID] = true
		}
	}
	if len(ids) != 1 {
		t.Errorf("one image has several digests: %v", ids)
	}
	if entries := must(os.ReadDir(string(known))); len(entries) != 1 || known.get(must(content.DiffID())).Size == 0 {
		t.Errorf("the cache has %v, want the layer's descriptor", entries)
	}
}
