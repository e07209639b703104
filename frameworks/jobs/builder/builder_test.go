//go:build unix

package builder_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/builder"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// standIn is testdata/docker, which acts like one of the programs that go by that name. test/apps runs real builders.
type standIn struct {
	*builder.Builder
	dir string
}

func newStandIn(t *testing.T, flavor string) standIn {
	t.Helper()
	dir := t.TempDir()
	t.Setenv(builder.Variable, "testdata/docker")
	t.Setenv("FLAVOR", flavor)
	t.Setenv("STORE", dir)
	b, err := builder.Find(t.Context(), t.Output())
	must(t, err)
	t.Cleanup(b.Close)
	s := standIn{b, dir}
	s.store(t, "amd64", false)
	return s
}

func archive(t *testing.T, files map[string][]byte) []byte {
	t.Helper()
	var all bytes.Buffer
	w := tar.NewWriter(&all)
	for name, content := range files {
		must(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}))
		w.Write(content)
	}
	must(t, w.Close())
	return all.Bytes()
}

// store gives the stand-in an image. It has a layer for each value of compressed.
func (s standIn) store(t *testing.T, architecture string, compressed ...bool) {
	t.Helper()
	config := v1.ConfigFile{OS: "linux", Architecture: architecture, RootFS: v1.RootFS{Type: "layers"}}
	config.Config.Healthcheck = &v1.HealthConfig{Test: []string{"CMD", "true"}}
	manifest, files := tarball.Manifest{{Config: "config.json"}}, map[string][]byte{}
	for n, compress := range compressed {
		name := strconv.Itoa(n)
		files[name] = archive(t, map[string][]byte{name: nil})
		id, _, _ := v1.SHA256(bytes.NewReader(files[name]))
		config.RootFS.DiffIDs, manifest[0].Layers = append(config.RootFS.DiffIDs, id), append(manifest[0].Layers, name)
		if compress {
			var packed bytes.Buffer
			w := gzip.NewWriter(&packed)
			w.Write(files[name])
			w.Close()
			files[name] = packed.Bytes()
		}
	}
	files["config.json"], _ = json.Marshal(config)
	files["manifest.json"], _ = json.Marshal(manifest)
	must(t, os.WriteFile(filepath.Join(s.dir, architecture+".tar"), archive(t, files), 0o600))
}

// recorded returns the lines of one of the files in which the stand-in describes its last successful build.
func (s standIn) recorded(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func TestOptionsSuitTheBuilder(t *testing.T) {
	caches := []string{"--cache-from=app:latest", "--cache-from=type=gha", "--cache-from=host:5000/app", "--cache-to=type=inline"}
	for flavor, want := range map[string][]string{
		"legacy": caches[:3],
		"buildx": slices.Concat([]string{"--load"}, caches[:3]),
		"podman": {"--layers", "--format", "docker", "--cache-from=host:5000/app"},
	} {
		t.Run(flavor, func(t *testing.T) {
			s := newStandIn(t, flavor)
			_, err := s.Build(t.Context(), t.TempDir(), "app", job.Build{Options: caches})
			must(t, err)
			args := s.recorded(t, "args")
			if got := args[4 : len(args)-2]; !slices.Equal(got, want) { // without the tags and the context
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestDockerNeedsNoTemporaryFiles(t *testing.T) {
	s := newStandIn(t, "buildx")
	s.Env = []string{"TOKEN=hush"}
	build := job.Build{DockerfileInline: "FROM scratch", Options: []string{"--secret=id=t,env=TOKEN"}}
	_, err := s.Build(t.Context(), t.TempDir(), "app", build)
	must(t, err)
	if got := s.recorded(t, "input"); !slices.Equal(got, []string{"hush", "FROM scratch"}) {
		t.Errorf("the build got the secret and the Dockerfile %q", got)
	}
	for _, arg := range s.recorded(t, "args") {
		if strings.Contains(arg, "hush") || filepath.IsAbs(arg) {
			t.Errorf("the command line has %q", arg)
		}
	}
}

func TestImageWithSeveralPlatforms(t *testing.T) {
	s := newStandIn(t, "buildx")
	s.store(t, "arm64", true)
	for wanted, want := range map[string]string{"linux/amd64": "linux/amd64", "linux/arm64": "linux/arm64", "linux/s390x": "linux/amd64"} {
		image, err := s.Open(t.Context(), "app", wanted, func(platform string) bool { return platform == wanted })
		if must(t, err); image.Platform != want {
			t.Errorf("for %s, got %s, want %s", wanted, image.Platform, want)
		}
	}
}

func TestLayersAreCompressedOnce(t *testing.T) {
	s := newStandIn(t, "buildx")
	for _, compressed := range [][]bool{{false, false}, {true, true}, {false, true, false}} {
		s.store(t, "amd64", compressed...)
		image, err := s.Open(t.Context(), "app", "", func(string) bool { return true })
		must(t, err)
		config, err := image.ConfigFile()
		must(t, err)
		if got := unpackedIDs(t, image); len(got) != len(compressed) || !slices.Equal(got, config.RootFS.DiffIDs) {
			t.Errorf("%v: got the layers %v, want %v", compressed, got, config.RootFS.DiffIDs)
		}
		if config.Config.Healthcheck == nil {
			t.Errorf("%v: the image has lost its HEALTHCHECK", compressed)
		}
	}
}

// unpackedIDs returns the digests of an image's layers, as an agent sees them after it has decompressed each once.
func unpackedIDs(t *testing.T, image v1.Image) (ids []v1.Hash) {
	t.Helper()
	layers, err := image.Layers()
	must(t, err)
	for _, layer := range layers {
		sent, err := layer.Compressed()
		must(t, err)
		defer sent.Close()
		content, err := gzip.NewReader(sent)
		must(t, err)
		id, _, err := v1.SHA256(content)
		must(t, err)
		ids = append(ids, id)
	}
	return ids
}
