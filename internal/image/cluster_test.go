//go:build linux

package image_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/test/awkward"
)

const clusterApp = clusterimage.Host + "/web/app"

// schedulerOf starts a fake scheduler that serves a test registry's images over TLS. It requires the token "web".
func schedulerOf(t *testing.T, h http.Handler, certificate awkward.Certificate) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, token, _ := r.BasicAuth(); token != "web" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	}))
	s.TLS, s.Config.ErrorLog = certificate.Server(), slog.NewLogLogger(slog.DiscardHandler, 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

func openInCluster(t *testing.T, ca awkward.Certificate) *image.Store {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte(ca.PEM), 0o600); err != nil {
		t.Fatal(err)
	}
	return open(t, t.TempDir(), func(c *image.Config) { c.Sources.ClusterCAFile = file })
}

func fromSchedulers(name, token string, urls ...string) image.Request {
	return image.Request{Name: name, DockerConfig: clusterimage.Access{User: "agent", Token: token, Schedulers: urls}.String()}
}

func TestPullGoesOnWithAnotherScheduler(t *testing.T) {
	t.Parallel()
	h, ca := newHub(t), awkward.NewCertificate()
	h.push("web/app", "a", "b")
	down := schedulerOf(t, h, ca)
	down.Close()
	busy := schedulerOf(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }), ca)
	lacking := schedulerOf(t, http.NotFoundHandler(), ca)
	s := openInCluster(t, ca)
	i, err := pullNow(t, s, fromSchedulers(clusterApp, "web", down.URL, busy.URL, lacking.URL, schedulerOf(t, h, ca).URL))
	if err != nil {
		t.Fatal(err)
	}
	if got := content(t, s, i); got != "a b" {
		t.Errorf("the container sees %q", got)
	}
	if s.Cached("restarted", fromSchedulers(clusterApp, "web", down.URL)) == nil {
		t.Error("the image isn't in the cache once the schedulers have changed")
	}
}

// The first scheduler that's asked for the layer cuts the download short every time, so the pull must resume at the other.
func TestLayerResumesAtAnotherScheduler(t *testing.T) {
	t.Parallel()
	h, ca := newHub(t), awkward.NewCertificate()
	h.push("web/app", "a")
	var sick atomic.Pointer[string]
	h.answer(func(w http.ResponseWriter, r *http.Request) bool {
		if !h.isLayer(path.Base(r.URL.Path)) {
			return false
		}
		sick.CompareAndSwap(nil, &r.Host)
		whole := httptest.NewRecorder()
		r.Header.Del("Range")
		h.backend.ServeHTTP(whole, r)
		w.Header().Set("Content-Length", strconv.Itoa(whole.Body.Len()))
		if *sick.Load() == r.Host {
			whole.Body.Truncate(20)
		}
		_, _ = whole.Body.WriteTo(w)
		return true
	})
	r := fromSchedulers(clusterApp, "web", schedulerOf(t, h, ca).URL, schedulerOf(t, h, ca).URL)
	if _, err := pullNow(t, openInCluster(t, ca), r); err != nil {
		t.Error(err)
	}
}

// Another team can't use an image that the agent already has, no matter which servers that team lists as schedulers.
func TestClusterImageStaysPrivate(t *testing.T) {
	t.Parallel()
	owner, other, ca, secret := newHub(t), newHub(t), awkward.NewCertificate(), build(t, "secret")
	owner.pushImage("web/app", secret)
	owner.pushImage("ml/copy", secret)
	owner.without("ml/", secret)
	other.pushImage("web/app", secret)
	other.without("", secret)
	s, scheduler := openInCluster(t, ca), schedulerOf(t, owner, ca).URL
	i, err := pullNow(t, s, fromSchedulers(clusterApp, "web", scheduler))
	if err != nil {
		t.Fatal(err)
	}
	byDigest := clusterApp + "@" + i.Digest
	if _, err := pullNow(t, s, fromSchedulers(byDigest, "web", scheduler)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		request image.Request
		says    string
	}{
		"by tag":                  {image.Request{Name: clusterApp}, "only the jobs of the team"},
		"by digest":               {image.Request{Name: byDigest}, "only the jobs of the team"},
		"with another token":      {fromSchedulers(byDigest, "ml", scheduler), "403"},
		"a layer in its own name": {fromSchedulers(clusterimage.Host+"/ml/copy", "web", scheduler), "404"},
		"from its own server":     {fromSchedulers(clusterApp, "ml", other.URL), "404"},
		"from both":               {fromSchedulers(clusterApp, "ml", scheduler, other.URL), "404"},
	} {
		if s.Cached(name, c.request) != nil {
			t.Errorf("%s: the cache has it", name)
		}
		_, err := pullNow(t, s, c.request)
		mustFail(t, name, err, c.says)
	}
}

func TestClusterImageForAnotherArchitecture(t *testing.T) {
	t.Parallel()
	h, ca := newHub(t), awkward.NewCertificate()
	foreign, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "s390x"})
	if err != nil {
		t.Fatal(err)
	}
	h.pushImage("web/app", foreign)
	_, err = pullNow(t, openInCluster(t, ca), fromSchedulers(clusterApp, "web", schedulerOf(t, h, ca).URL))
	mustFail(t, "s390x", err, "the image is for linux/s390x, and this agent is linux/")
}

func TestBadSchedulers(t *testing.T) {
	t.Parallel()
	h, ca := newHub(t), awkward.NewCertificate()
	h.push("web/app", "a")
	redirecting := schedulerOf(t, http.RedirectHandler(h.URL+"/v2/web/app/manifests/latest", http.StatusFound), ca)
	for url, says := range map[string]string{
		schedulerOf(t, h, awkward.NewCertificate()).URL: "x509",
		redirecting.URL: "302",
		"nonsense":      "is invalid",
	} {
		_, err := pullNow(t, openInCluster(t, ca), fromSchedulers(clusterApp, "web", url))
		mustFail(t, url, err, says)
		if err != nil && strings.Contains(err.Error(), "lookup") {
			t.Errorf("%s: the host was looked up: %v", url, err)
		}
	}
}
