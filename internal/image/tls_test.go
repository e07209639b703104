//go:build linux

package image_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/test/awkward"
)

func TestInsecureRegistries(t *testing.T) {
	t.Parallel()
	q := awkward.Quirks{TLS: awkward.NewCertificate().Server(), Store: "127.0.0.2", Realm: "127.0.0.3", Password: "pass"}
	r := awkward.Serve(t, build(t, "a"), q)
	for entry, works := range map[string]bool{r.Host: true, "127.0.0.0/31": true, "127.0.0.1:1": false, "127.0.0.2/31": false} {
		_, _, err := pullFrom(t, r, func(s *image.Sources) {
			signedIn(r)(s)
			s.Insecure = []string{entry}
		})
		if !works {
			mustFail(t, entry, err, "x509", "certs_dir", "insecure_registries")
		} else if err != nil {
			t.Errorf("%s: %v", entry, err)
		}
	}
	named := awkward.Serve(t, build(t, "a"), awkward.Quirks{TLS: q.TLS})
	s := open(t, t.TempDir(), func(c *image.Config) { c.Sources.Insecure = []string{"127.0.0.0/8"} })
	mustPull(t, s, strings.Replace(named.Name(), "127.0.0.1", "localhost", 1))
}

func TestCertsDir(t *testing.T) {
	t.Parallel()
	server, client, other := awkward.NewCertificate(), awkward.NewCertificate(), awkward.NewCertificate()
	plain := awkward.Serve(t, build(t, "a"), awkward.Quirks{TLS: server.Server(), Store: "127.0.0.2"})
	mutual := awkward.Serve(t, build(t, "a"), awkward.Quirks{TLS: server.Server(client)})
	for name, c := range map[string]struct {
		registry *awkward.Registry
		files    map[string]string
		says     string
	}{
		"its CA":             {plain, map[string]string{"a.crt": other.PEM, "b.crt": server.PEM, "README": "hello"}, ""},
		"another CA":         {plain, map[string]string{"ca.crt": other.PEM}, "/" + plain.Host + " (images.certs_dir)"},
		"another's folder":   {plain, map[string]string{"../" + mutual.Host + "/ca.crt": server.PEM}, "x509"},
		"garbage":            {plain, map[string]string{"ca.crt": "hello"}, "ca.crt has no certificate"},
		"a CA with .cert":    {plain, map[string]string{"ca.cert": server.PEM}, "must end in .crt"},
		"a key alone":        {plain, map[string]string{"client.key": client.Key}, "client.cert"},
		"client certificate": {mutual, map[string]string{"ca.crt": server.PEM, "client.cert": client.PEM, "client.key": client.Key}, ""},
		"none":               {mutual, map[string]string{"ca.crt": server.PEM}, "certificate required"},
	} {
		dir := t.TempDir()
		for file, text := range c.files {
			file = filepath.Join(dir, c.registry.Host, file)
			_ = os.MkdirAll(filepath.Dir(file), 0o700)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, _, err := pullFrom(t, c.registry, func(s *image.Sources) {
			signedIn(c.registry)(s)
			s.CertsDir = dir
		})
		if c.says != "" {
			mustFail(t, name, err, c.says)
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An object store's certificate is verified even if the registry is on this machine. Listing the store as insecure skips the check.
func TestSelfSignedStore(t *testing.T) {
	t.Parallel()
	h, store := newHub(t), httptest.NewUnstartedServer(nil)
	store.Config.Handler, store.Config.ErrorLog = h.backend, slog.NewLogLogger(slog.DiscardHandler, 0)
	store.StartTLS()
	defer store.Close()
	name := h.push("app", "a")
	h.answer(func(w http.ResponseWriter, r *http.Request) bool {
		blob := strings.Contains(r.URL.Path, "/blobs/")
		if blob {
			http.Redirect(w, r, store.URL+r.URL.Path, http.StatusTemporaryRedirect)
		}
		return blob
	})
	_, err := pullNow(t, open(t, t.TempDir()), image.Request{Name: name})
	mustFail(t, "a self-signed store", err, "object store", "x509", "certs_dir")
	mustPull(t, open(t, t.TempDir(), func(c *image.Config) { c.Sources.Insecure = []string{store.Listener.Addr().String()} }), name)
}
