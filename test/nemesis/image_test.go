//go:build linux

package nemesis

import (
	"archive/tar"
	"bytes"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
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

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// image has busybox, and Debian's HAProxy, nginx, Redis and etcd. The jobs in testdata name it, too.
const image = "10.9.0.254:7443/box"

// serveImage starts a registry that serves the test image. It returns the path of the certificate that machines must trust.
func serveImage(t *testing.T, dir string) (trusted string) {
	t.Helper()
	shell(t, "%q tls init --dir %q --host registry,%s", filepath.Join(cluster.Suite.Bin, "mezzo"), filepath.Join(dir, "tls"), ip(outside))
	files := filepath.Join(dir, "tls", "registry")
	certificate, err := tls.LoadX509KeyPair(filepath.Join(files, "cert.pem"), filepath.Join(files, "key.pem"))
	must(t, err)
	server := newServer(t, registryPort, registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	server.StartTLS()
	box := imageOf(t, servers(t))
	must(t, remote.Write(name.MustParseReference(image), box, remote.WithTransport(server.Client().Transport)))
	return filepath.Join(files, "ca.pem")
}

// newServer returns an unstarted server in the test's own network namespace, where the clients run too.
func newServer(t *testing.T, port int, handler http.Handler) *httptest.Server {
	t.Helper()
	listener, err := net.Listen("tcp", address(outside, port))
	must(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}}
	t.Cleanup(func() { _ = server.Config.Close() }) // Server.Close would wait for machines that are off
	return server
}

// servers returns the contents of the servers' programs and libraries, by their paths.
func servers(t *testing.T) map[string][]byte {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	haproxy := filepath.Join(cache, "mezzo-test/haproxy/usr/sbin/haproxy")
	redis := filepath.Join(cache, "mezzo-test/redis-tools/usr/bin/redis-check-rdb") // acts as redis-server when run by that name
	nginx := filepath.Join(cache, "mezzo-test/nginx/usr/sbin/nginx")
	sources := map[string]string{
		"/bin/haproxy": haproxy, "/bin/redis-server": redis, "/bin/nginx": nginx,
		"/bin/etcd": filepath.Join(cache, "mezzo-test/etcd-server/usr/bin/etcd"),
		// Include the loader's cache, because a library may be outside the loader's default search path.
		"/etc/ld.so.cache": "/etc/ld.so.cache",
	}
	libraries := shell(t, "ldd %q && ldd %q && ldd %q || { echo run scripts/deps; false; }", haproxy, redis, nginx)
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(libraries, -1) {
		sources[path] = path
	}
	files := map[string][]byte{}
	for path, source := range sources {
		files[path] = content(t, source)
	}
	return files
}

// resticImage returns an image with the release of restic that backups use by default.
func resticImage(t *testing.T) v1.Image {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	_, release, _ := strings.Cut(restic.DefaultImage, ":")
	return imageOf(t, map[string][]byte{"/bin/restic": content(t, filepath.Join(cache, "mezzo-test", "restic-"+release, "bin/restic"))})
}

// imageOf returns an image with busybox and the given files, by their paths.
func imageOf(t *testing.T, files map[string][]byte) v1.Image {
	t.Helper()
	files["/bin/busybox"] = content(t, "/bin/busybox")
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for path, data := range files {
		must(t, w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}))
		_, err := w.Write(data)
		must(t, err)
	}
	for applet := range strings.FieldsSeq(shell(t, "/bin/busybox --list | grep -vx busybox")) {
		must(t, w.WriteHeader(&tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}))
	}
	must(t, w.Close())
	made, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Env: []string{"PATH=/bin", "records=http://" + address(outside, recordsPort)}},
	})
	must(t, err)
	made, err = mutate.AppendLayers(made, static.NewLayer(archive.Bytes(), types.DockerUncompressedLayer))
	must(t, err)
	return made
}
