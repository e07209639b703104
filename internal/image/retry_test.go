//go:build linux

package image_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/test/awkward"
)

// pullFrom pulls a registry's image into a new store, and checks that nothing is left behind.
func pullFrom(t *testing.T, r *awkward.Registry, change func(*image.Sources)) (folder string, i *image.Image, err error) {
	t.Helper()
	folder = t.TempDir()
	s := open(t, folder, func(c *image.Config) {
		if change != nil {
			change(&c.Sources)
		}
	})
	i, err = pullNow(t, s, image.Request{Name: r.Name()})
	checkLeftovers(t, s, folder)
	return folder, i, err
}

// signedIn lets the agent sign in to a registry with the password "pass", and reach the registry's object store and token server.
func signedIn(r *awkward.Registry) func(*image.Sources) {
	return func(s *image.Sources) {
		s.DockerConfig, s.Redirects = auth(r.Host, "user", "pass"), map[string][]string{r.Host: {r.StoreHost, r.RealmHost}}
	}
}

// checkResumes pulls a layer that is cut off twice. Tokens and signed URLs expire with each cut.
func checkResumes(t *testing.T, size int64, q awkward.Quirks) {
	q.Cuts, q.Password = []int64{size / 2, size * 9 / 10}, "pass"
	r := awkward.Serve(t, awkward.WithNoise(build(t), size), q)
	folder, i, err := pullFrom(t, r, signedIn(r))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(image.LayerFolder(folder, i.Layers[0]), image.Content, "noise")); err != nil || info.Size() != size {
		t.Errorf("the file is %v (%v)", info, err)
	}
	sent, downloads := r.Sent.Load(), len(r.Asked("layer"))
	t.Logf("%d downloads sent %.3f times the size", downloads, float64(sent)/float64(size))
	if downloads != 3 || sent >= size*12/10 {
		t.Error("want 3 downloads, and less than 1.2 times the size")
	}
}

func TestLargeLayerResumes(t *testing.T) {
	checkResumes(t, 300e6, awkward.Quirks{Store: "127.0.0.2"})
}

func TestLayerResumes(t *testing.T) {
	t.Parallel()
	for name, q := range map[string]awkward.Quirks{
		"at the registry": {}, "at a store": {Store: "127.0.0.2"}, "at another port": {Store: "127.0.0.1"},
		"with a private token server": {Store: "127.0.0.2", Realm: "127.0.0.3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkResumes(t, 6e6, q)
		})
	}
}

func TestPullOutlastsTrouble(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	noisy := awkward.WithNoise(build(t), 10*mib)
	all := []int{awkward.Reset, http.StatusTooManyRequests, awkward.Cut, http.StatusServiceUnavailable}
	for name, q := range map[string]awkward.Quirks{
		"ping":                    {Trouble: map[string][]int{"ping": {awkward.Reset, 429, 502, 503}}},
		"token":                   {Trouble: map[string][]int{"token": all}},
		"manifest":                {Trouble: map[string][]int{"manifest": all}},
		"config":                  {Trouble: map[string][]int{"config": all}},
		"layer":                   {Trouble: map[string][]int{"layer": {503, awkward.Reset, 429, 500}}, Store: "127.0.0.2"},
		"Range is ignored":        {Cuts: []int64{mib, 2 * mib}, Range: []string{"ignore"}},
		"Range sometimes works":   {Cuts: []int64{2 * mib, mib, 3 * mib}, Range: []string{"ignore", "", "ignore"}},
		"Range is refused":        {Cuts: []int64{mib}, Range: []string{"refuse"}},
		"more cuts than attempts": {Cuts: []int64{1.4e6, 2.8e6, 4.2e6, 5.6e6, 7e6, 8.4e6, 9.8e6}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q.Password = "pass"
			r := awkward.Serve(t, noisy, q)
			if _, _, err := pullFrom(t, r, signedIn(r)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPullGivesUp(t *testing.T) {
	t.Parallel()
	noisy, always := awkward.WithNoise(build(t), 100_000), slices.Repeat([]int{503}, 100)
	for name, c := range map[string]struct {
		quirks awkward.Quirks
		what   string
		asked  int
		says   []string
	}{
		"cut": {awkward.Quirks{Cuts: []int64{5000}, KeepCutting: true}, "layer", 4, []string{"layer sha256:", "connection reset", "download_attempts"}},
		"cut without Range": {
			awkward.Quirks{Cuts: []int64{5000}, KeepCutting: true, Range: []string{"ignore"}}, "layer", 4, []string{"download_attempts"},
		},
		"busy layer":    {awkward.Quirks{Trouble: map[string][]int{"layer": always}}, "layer", 4, []string{"503", "download_attempts"}},
		"busy manifest": {awkward.Quirks{Trouble: map[string][]int{"manifest": always}}, "manifest", 4, []string{"503", "download_attempts"}},
		"missing":       {awkward.Quirks{Trouble: map[string][]int{"manifest": {404}}}, "manifest", 1, []string{"404", "name and tag"}},
		"hours": {
			awkward.Quirks{Trouble: map[string][]int{"manifest": {429}}, RetryAfter: "21600"}, "manifest", 1, []string{"429", "mirror", "6h0m0s"},
		},
		"date": {
			awkward.Quirks{Trouble: map[string][]int{"layer": {503}}, RetryAfter: time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)},
			"layer", 1, []string{"503", "asks to wait"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := awkward.Serve(t, noisy, c.quirks)
			_, _, err := pullFrom(t, r, func(s *image.Sources) { s.Attempts = 4 })
			mustFail(t, name, err, c.says...)
			if n := len(r.Asked(c.what)); n != c.asked {
				t.Errorf("%d requests, want %d", n, c.asked)
			}
		})
	}
}

// The pause between retries doubles each time, and is never shorter than the registry's Retry-After.
func TestPauses(t *testing.T) {
	t.Parallel()
	const first = 20 * time.Millisecond
	r := awkward.Serve(t, build(t, "a"), awkward.Quirks{
		Trouble: map[string][]int{"manifest": {awkward.Cut, awkward.Cut, awkward.Cut, 429}}, RetryAfter: "1",
	})
	if _, _, err := pullFrom(t, r, func(s *image.Sources) { s.FirstPause = first }); err != nil {
		t.Fatal(err)
	}
	asked := r.Asked("manifest")
	for n, least := range []time.Duration{first, 2 * first, 4 * first, time.Second} {
		if pause := asked[n+1].Sub(asked[n]); pause < least {
			t.Errorf("pause %d took %v, want at least %v", n, pause, least)
		}
	}
}

// A registry can send the agent to a private address only if the operator has allowed that address for that registry.
func TestPrivateAddresses(t *testing.T) {
	t.Parallel()
	for _, q := range []awkward.Quirks{{Store: "127.0.0.2", Password: "pass"}, {Realm: "127.0.0.2", Password: "pass"}} {
		r := awkward.Serve(t, build(t, "a"), q)
		other := r.StoreHost + r.RealmHost
		try := func(allowed map[string][]string) error {
			_, _, err := pullFrom(t, r, func(s *image.Sources) { s.DockerConfig, s.Redirects = auth(r.Host, "user", "pass"), allowed })
			return err
		}
		for _, allowed := range []map[string][]string{nil, {"127.0.0.1:1": {other}}, {r.Host: {"127.0.0.3", "127.0.0.2:1", "127.0.1.0/24"}}} {
			mustFail(t, fmt.Sprint(allowed), try(allowed), "127.0.0.2", "private", "allowed_redirects")
		}
		if n := r.Elsewhere.Load(); n > 0 {
			t.Errorf("the private address got %d requests", n)
		}
		for _, entry := range []string{other, "127.0.0.2", "127.0.0.0/30"} {
			if err := try(map[string][]string{r.Host: {entry}}); err != nil {
				t.Errorf("with %s: %v", entry, err)
			}
		}
	}
}

func TestRedirectsOfEverything(t *testing.T) {
	t.Parallel()
	h, r := newHub(t), awkward.Serve(t, build(t, "a"), awkward.Quirks{Store: "127.0.0.2"})
	for to, says := range map[string]string{h.URL: "after 10 redirects", "http://" + r.StoreHost: "allowed_redirects"} {
		h.answer(func(w http.ResponseWriter, request *http.Request) bool {
			http.Redirect(w, request, to+request.URL.Path, http.StatusFound)
			return true
		})
		_, err := pullNow(t, open(t, t.TempDir()), image.Request{Name: h.host + "/app"})
		mustFail(t, to, err, says)
	}
	if n := r.Elsewhere.Load(); n > 0 {
		t.Errorf("the private address got %d requests", n)
	}
}
