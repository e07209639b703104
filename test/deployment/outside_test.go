//go:build deployment

package deployment

import (
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// outsidePage is what www.example.com serves.
const outsidePage = "a page from outside"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serveOutside starts the servers outside the cluster: a DNS server, www.example.com and registry.example.com. The DNS
// server doesn't listen on port 53, so a container can only reach it through its machine's resolver.
func (s *site) serveOutside() {
	s.t.Helper()
	s.start("dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-hosts --no-resolv --port=5300 --local=/#/ " +
		"--host-record=master1.example.com,10.0.0.1 --host-record=agent1.example.com,10.0.0.2 " +
		"--host-record=www.example.com,10.0.0.254 --host-record=registry.example.com,10.0.0.254")
	s.newServer(":80", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, outsidePage) })).Start()

	images := s.newServer(":443", registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))))
	images.StartTLS() // its certificate is for *.example.com and 127.0.0.1
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: images.Certificate().Raw})
	must(s.t, os.WriteFile(filepath.Join(s.home, "registry.pem"), certificate, 0o644))
	tag, err := name.NewTag("127.0.0.1:443/busybox")
	must(s.t, err)
	must(s.t, remote.Write(tag, s.busybox(), remote.WithTransport(images.Client().Transport)))
}

// newServer returns a server that isn't started yet.
func (s *site) newServer(address string, handler http.Handler) *httptest.Server {
	s.t.Helper()
	listener, err := net.Listen("tcp", address) // the tests have a network namespace of their own
	must(s.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	s.t.Cleanup(server.Close)
	return server
}

// busybox returns an image with all of busybox's commands.
func (s *site) busybox() v1.Image {
	s.t.Helper()
	s.run(`mkdir -p ~/image/bin; cp /bin/busybox ~/image/bin
		for command in $(busybox --list | grep -vx busybox); do ln -s busybox ~/image/bin/$command; done
		tar -C ~/image -cf ~/layer.tar bin`)
	layer, err := tarball.LayerFromFile(filepath.Join(s.home, "layer.tar"))
	must(s.t, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/bin"}},
	})
	must(s.t, err)
	image, err = mutate.AppendLayers(image, layer)
	must(s.t, err)
	return image
}
