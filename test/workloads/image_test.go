//go:build linux

package workloads

import (
	"archive/tar"
	"bytes"
	"io"
	"log/slog"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const searchPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// entry is a file, a folder (its name ends with a slash) or a link in a layer.
type entry struct {
	name, content, link string
	mode                int64
	owner               int    // the file's user ID and group ID
	capabilities        string // the attribute security.capability
}

// layerOf returns a layer with entries. Layers aren't compressed, which saves time.
func layerOf(t *testing.T, entries ...entry) v1.Layer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		h := &tar.Header{Name: e.name, Size: int64(len(e.content)), Linkname: e.link, Mode: e.mode, Uid: e.owner, Gid: e.owner}
		if e.link != "" {
			h.Typeflag = tar.TypeSymlink
		}
		if e.capabilities != "" {
			h.PAXRecords = map[string]string{"SCHILY.xattr.security.capability": e.capabilities}
		}
		must(t, w.WriteHeader(h))
		_, err := io.WriteString(w, e.content)
		must(t, err)
	}
	must(t, w.Close())
	return static.NewLayer(b.Bytes(), types.OCIUncompressedLayer)
}

// packages returns a layer of Debian packages. The ./install script builds the layer's tar file in advance.
func packages(t *testing.T, name string) v1.Layer {
	t.Helper()
	return static.NewLayer([]byte(read(t, installed(t, name+".tar"))), types.OCIUncompressedLayer)
}

// debian returns the layers of a small Debian, with more lines for /etc/passwd and /etc/group.
func debian(t *testing.T, users, groups string) []v1.Layer {
	t.Helper()
	return []v1.Layer{packages(t, "debian"), layerOf(t,
		entry{name: "etc/passwd", mode: 0o644, content: "root:x:0:0::/root:/bin/bash\nnobody:x:65534:65534::/nonexistent:/bin/false\n" + users},
		entry{name: "etc/group", mode: 0o644, content: "root:x:0:\nnogroup:x:65534:\n" + groups},
		entry{name: "root/", mode: 0o700},
		entry{name: "run/", mode: 0o755},
		entry{name: "tmp/", mode: 0o1777},
		entry{name: "usr/local/bin/", mode: 0o755},
		entry{name: "var/run", link: "/run"},
	)}
}

// script returns a layer entry that installs testdata/NAME as an executable in /usr/local/bin.
func script(t *testing.T, name string) entry {
	t.Helper()
	return entry{name: "usr/local/bin/" + name, mode: 0o755, content: read(t, "testdata/"+name)}
}

// serveRegistry starts an empty registry on loopback, and returns its host.
func serveRegistry(t *testing.T) string {
	server := httptest.NewServer(registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))))
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://")
}

// push puts an image into a registry, and returns its name.
func push(t *testing.T, as string, config v1.Config, layers ...v1.Layer) string {
	t.Helper()
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: config, RootFS: v1.RootFS{Type: "layers"}})
	must(t, err)
	image, err = mutate.AppendLayers(mutate.ConfigMediaType(mutate.MediaType(image, types.OCIManifestSchema1), types.OCIConfigJSON), layers...)
	must(t, err)
	ref, err := name.ParseReference(as)
	must(t, err)
	must(t, remote.Write(ref, image))
	return as
}
