package upload

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// registry is a single scheduler with the teams ml and shop.
type registry struct {
	*Group

	t       *testing.T
	commit  store.Commit
	server  *httptest.Server
	address string
}

func newRegistry(t *testing.T, keys store.Keys) registry {
	log := slog.New(slog.DiscardHandler)
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: log, Keys: keys})
	must(t, err)
	var leading sync.WaitGroup
	t.Cleanup(func() { leading.Wait(); s.Close() })
	commits := make(chan store.Commit, 1)
	leading.Go(func() { s.Lead(t.Context(), func(ctx context.Context, c store.Commit) { commits <- c; <-ctx.Done() }) })
	folder := &Folder{Dir: Dir(t.TempDir()), Keys: keys, ImageQuota: 64 << 20, Used: UsedIn(s), History: HistoryIn(s)}
	r := registry{Group: &Group{Folder: folder, Store: s, Log: log}, t: t, commit: <-commits}
	for _, team := range []string{"ml", "shop"} {
		must(t, r.commit(team, job.Change{Notes: map[string]string{job.UploadKeyNote: "key of " + team}}))
	}
	r.server = httptest.NewServer(r)
	t.Cleanup(r.server.Close)
	r.address = r.server.Listener.Addr().String()
	return r
}

func testKeys(t *testing.T) store.Keys {
	keys, err := store.ParseKeys(strings.Repeat("11", 16))
	must(t, err)
	return keys
}

func (r registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if request.URL.Path == "/v2/" {
		return
	}
	pull, err := r.AuthenticatePull(request)
	if err == nil {
		err = r.ServePull(w, request, pull)
	}
	if refusal, ok := errors.AsType[rest.Error](err); ok {
		http.Error(w, refusal.Text, refusal.Status)
	} else if err != nil {
		r.t.Error(err)
	}
}

func (r registry) store(team string, content []byte) (digest string) {
	digest = fmt.Sprintf("sha256:%x", sha256.Sum256(content))
	must(r.t, r.Put(ImagesOf(team), digest, int64(len(content)), bytes.NewReader(content)))
	return digest
}

// stored has the digests of an image's parts.
type stored struct {
	job.ClusterImage

	layers []string
}

func (r registry) push(team string, image v1.Image) (s stored) {
	layers, err := image.Layers()
	must(r.t, err)
	for _, l := range layers {
		content, err := l.Compressed()
		must(r.t, err)
		data, err := io.ReadAll(content)
		must(r.t, err)
		s.layers = append(s.layers, r.store(team, data))
	}
	config, err := image.RawConfigFile()
	must(r.t, err)
	r.store(team, config)
	manifest, err := image.RawManifest()
	must(r.t, err)
	s.ClusterImage = job.ClusterImage{Team: team, Name: "shop/web", Tag: "latest", Digest: r.store(team, manifest)}
	must(r.t, r.SpreadImage(r.t.Context(), s.ClusterImage))
	return s
}

// pull reads and checks a whole image.
func (r registry) pull(s stored) error {
	user, password := r.PullLogin(s.Team, s.Digest)
	ref, err := name.NewDigest(r.address + "/" + s.Team + "/" + s.Name + "@" + s.Digest)
	must(r.t, err)
	image, err := remote.Image(ref, remote.WithAuth(&authn.Basic{Username: user, Password: password}))
	if err != nil {
		return err
	}
	return validate.Image(image)
}

// ask sends a request with the pull token for an image. It returns an error only if reading the response body fails.
func (r registry) ask(token stored, method, path, byteRange string) (status int, body []byte, err error) {
	request, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+r.address+path, nil)
	must(r.t, err)
	request.SetBasicAuth(r.PullLogin(token.Team, token.Digest))
	request.Header.Set("Range", byteRange)
	answer, err := http.DefaultClient.Do(request)
	must(r.t, err)
	defer answer.Body.Close()
	body, err = io.ReadAll(answer.Body)
	return answer.StatusCode, body, err
}

func randomImage(t *testing.T, layerSize int64) v1.Image {
	image, err := random.Image(layerSize, 1)
	must(t, err)
	return image
}

func withLayer(t *testing.T, base v1.Image) v1.Image {
	layer, err := random.Layer(100, types.DockerLayer)
	must(t, err)
	image, err := mutate.AppendLayers(base, layer)
	must(t, err)
	return image
}

func TestPull(t *testing.T) {
	t.Parallel()
	r := newRegistry(t, testKeys(t))
	web, other, foreign := r.push("ml", randomImage(t, 200_000)), r.push("ml", randomImage(t, 100)), r.push("shop", randomImage(t, 100))
	must(t, r.pull(web))
	layer := "/v2/ml/web/blobs/" + web.layers[0]
	_, whole, _ := r.ask(web, http.MethodGet, layer, "")
	for byteRange, want := range map[string][]byte{"bytes=70000-": whole[70000:], "bytes=5-9": whole, "bytes=9-9,5-5": whole} {
		if _, got, err := r.ask(web, http.MethodGet, layer, byteRange); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %d bytes and %v, want %d", byteRange, len(got), err, len(want))
		}
	}
	keyless := stored{ClusterImage: job.ClusterImage{Team: "new", Digest: web.Digest}}
	guessed := stored{ClusterImage: job.ClusterImage{Team: "shop", Digest: web.Digest}}
	for what, c := range map[string]struct {
		token        stored
		method, path string
		want         int
	}{
		"the size of a layer":            {web, http.MethodHead, layer, http.StatusOK},
		"a layer of another image":       {other, http.MethodHead, layer, http.StatusForbidden},
		"the manifest of another image":  {other, http.MethodGet, "/v2/ml/web/manifests/" + web.Digest, http.StatusForbidden},
		"another team's layer":           {foreign, http.MethodGet, layer, http.StatusForbidden},
		"that layer under its own name":  {foreign, http.MethodHead, "/v2/shop/web/blobs/" + web.layers[0], http.StatusForbidden},
		"another team's token for it":    {guessed, http.MethodGet, layer, http.StatusForbidden},
		"that token under its own name":  {guessed, http.MethodGet, "/v2/shop/web/manifests/" + web.Digest, http.StatusNotFound},
		"a deletion":                     {web, http.MethodDelete, layer, http.StatusForbidden},
		"a team that doesn't have a key": {keyless, http.MethodGet, "/v2/new/web/blobs/" + web.Digest, http.StatusForbidden},
	} {
		if status, _, _ := r.ask(c.token, c.method, c.path, ""); status != c.want {
			t.Errorf("%s: got %d, want %d", what, status, c.want)
		}
	}
	if _, password := r.PullLogin("ml", web.Digest); strings.HasSuffix(password, r.link(agent, "ml", web.Digest).Token) {
		t.Error("the token of an upload reads the image of the same digest")
	}
}

func TestDamagedLayerIsDeletedWhenItIsRead(t *testing.T) {
	t.Parallel()
	for _, keys := range []store.Keys{nil, testKeys(t)} {
		r := newRegistry(t, keys)
		web := r.push("ml", randomImage(t, maxConfig+1000))
		path := r.path(ImagesOf("ml"), web.layers[0])
		data, err := os.ReadFile(path)
		must(t, err)
		data[len(data)/2]++
		must(t, os.WriteFile(path, data, 0o600))
		if r.pull(web) == nil {
			t.Error("the client has accepted the layer")
		}
		r.server.Close()                                                           // Close waits for the handlers
		fails(t, r.SpreadImage(t.Context(), web.ClusterImage), "don't have image") // this error makes the client push the image again
	}
}

func TestBadManifests(t *testing.T) {
	t.Parallel()
	r := newRegistry(t, nil)
	blob := r.store("ml", []byte("{}"))
	foreign := r.store("shop", []byte("[]"))
	layer := func(digest string, size int, more string) string {
		return fmt.Sprintf(`{"digest": %q, "size": %d%s}`, digest, size, more)
	}
	image := func(configSize int, layers string) string {
		config := layer(blob, configSize, fmt.Sprintf(`, "mediaType": %q`, types.OCIConfigJSON))
		return fmt.Sprintf(`{"schemaVersion": 2, "config": %s, "layers": [%s]}`, config, layers)
	}
	check := func(text string) error {
		return r.SpreadImage(t.Context(), job.ClusterImage{Team: "ml", Name: "web", Digest: r.store("ml", []byte(text))})
	}
	good := layer(blob, 2, "")
	must(t, check(image(2, good)))
	for _, c := range []struct{ text, want string }{
		{strings.Repeat("[", MaxManifest), "isn't a manifest"},
		{image(2, good) + strings.Repeat(" ", MaxManifest), "128 KiB"},
		{fmt.Sprintf(`{"schemaVersion": 2, "mediaType": %q, "manifests": [%s]}`, types.OCIImageIndex, good), "one architecture"},
		{image(2, strings.Repeat(good+",", maxLayers)+good), "more than 128 layers"},
		{image(maxConfig+1, ""), "config has more than 4 MiB"},
		{image(2, layer(blob, 2, `, "urls": ["https://example.com/layer"]`)), "another address"},
		{image(2, layer("sha256:../../shop", 2, "")), "isn't a manifest"},
		{image(2, `{"size": 2}`), "SHA-256"},
		{image(2, layer(blob, -1, "")), "a size"},
		{image(2, layer(foreign, 2, "")), "don't have image"},
	} {
		err := check(c.text)
		if fails(t, err, c.want); !errors.Is(err, job.ErrInvalid) {
			t.Errorf("%v isn't the sender's fault", err)
		}
	}
}

func (r registry) setTag(s stored, digest string) {
	must(r.t, r.commit(s.Team, job.Change{Notes: map[string]string{s.TagNote(): digest}}))
}

func (r registry) sweepLeaves(files int) {
	r.t.Helper()
	r.Sweep(time.Now().Add(2 * grace))
	if left, _ := os.ReadDir(r.dir(ImagesOf("ml"))); len(left) != files {
		r.t.Fatalf("%d files are left, want %d", len(left), files)
	}
}

func TestLayersStayWhileTheyAreUsed(t *testing.T) {
	t.Parallel()
	r, base := newRegistry(t, testKeys(t)), randomImage(t, 100)
	tagged, earlier := r.push("ml", withLayer(t, base)), r.push("ml", withLayer(t, base))
	r.push("ml", withLayer(t, base))
	r.setTag(tagged, tagged.Digest)
	sidecar := job.Task{Containers: []job.Container{{Task: job.Task{Image: earlier.String()}}}}
	versions := []*job.Version{{Number: 1, Spec: job.Spec{Name: "web", Task: sidecar}}, {Number: 3, Spec: job.Spec{Name: "web"}}}
	must(t, r.commit("ml", job.Change{Jobs: []*job.Job{{Name: "web", Versions: versions}}}))
	r.sweepLeaves(1 + 3 + 3) // the shared base layer, plus each image's own layer, config and manifest
	must(t, r.pull(tagged))

	t.Log("nothing is deleted while a manifest can't be read")
	r.setTag(tagged, "")
	r.Keys = nil
	r.sweepLeaves(1 + 3 + 3)
	r.Keys = testKeys(t)
	r.sweepLeaves(1 + 3)
	must(t, r.pull(earlier))
	must(t, r.commit("ml", job.Change{Removed: []string{"web"}}))
	r.sweepLeaves(0)
}

func TestOldVersionsMakeRoom(t *testing.T) {
	t.Parallel()
	r, base, images := newRegistry(t, nil), randomImage(t, 100), ImagesOf("ml")
	web, pushed := &job.Job{Name: "web", Stable: 4}, map[int]stored{}
	for n := 1; n <= 8; n++ {
		pushed[n] = r.push("ml", withLayer(t, base))
		spec := job.Spec{Name: "web", Task: job.Task{Image: pushed[n].String()}}
		web.Versions = append(web.Versions, &job.Version{Number: n, Revision: n, Time: time.Unix(int64(n), 0), Spec: spec})
	}
	web.Version(4).Previous = 3
	running := &job.Instance{ID: "web.1", Job: "web", Version: 1, Revision: 1, Phase: job.Running}
	must(t, r.commit("ml", job.Change{Jobs: []*job.Job{web}, Instances: []*job.Instance{running}}))
	r.sweepLeaves(1 + 8*3)
	r.ImageQuota = r.Limits(images).Used
	offer := func(files int64) error { return r.Check(images, "sha256:"+strings.Repeat("0", 64), files*minCharge) }
	fails(t, offer(1), "don't fit") // recently used images aren't deleted, because a rollback in progress may rely on them
	files, err := filepath.Glob(filepath.Join(r.dir(images), "*"))
	must(t, err)
	for _, file := range files {
		must(t, os.Chtimes(file, time.Time{}, time.Now().Add(-2*shortGrace)))
	}
	lose := func(want ...int) {
		t.Helper()
		for n, image := range pushed {
			if gone := len(r.lacking([]reference{{images, image.layers[0]}, {images, image.layers[1]}})) > 0; gone != slices.Contains(want, n) {
				t.Errorf("version %d has lost a layer: %v", n, gone)
			}
		}
	}
	must(t, offer(3))
	lose(2)
	must(t, offer(9))
	fails(t, offer(10), "don't fit")
	lose(2, 5, 6)
	fails(t, r.SpreadImage(t.Context(), pushed[2].ClusterImage), "old versions lose their images")
	if lacking := r.lacking(r.allReferences(t.Context())); len(lacking) > 0 {
		t.Errorf("the scheduler would copy %v again", lacking)
	}
}

func TestImagesHaveTheirOwnQuota(t *testing.T) {
	t.Parallel()
	f := newFolder(t, nil)
	f.ImageQuota = 3 * sampleSize
	for _, letter := range []string{"a", "b", "c"} {
		_, err := put(f, ImagesOf("ml"), letter)
		must(t, err)
	}
	digest, err := put(f, ImagesOf("ml"), "d")
	fails(t, err, "the images of team ml take 1.2 MiB of 1.2 MiB, so 0.4 MiB more don't fit; remove tags")
	fails(t, f.Check(ImagesOf("shop"), digest, 1<<63-1), "team_images_mib")
	must(t, f.Check(ImagesOf("shop"), digest, 2*sampleSize)) // a layer may be larger than the limit for uploads
	must(t, f.Check("ml", digest, sampleSize))
}

func TestBackupHasImages(t *testing.T) {
	t.Parallel()
	r := newRegistry(t, testKeys(t))
	web := r.push("ml", randomImage(t, 100))
	r.setTag(web, web.Digest)
	archive := httptest.NewRecorder()
	must(t, r.ServeArchive(archive, httptest.NewRequest(http.MethodGet, "/", nil)))
	file := filepath.Join(t.TempDir(), "backup")
	must(t, os.WriteFile(file, archive.Body.Bytes(), 0o600))
	must(t, os.RemoveAll(r.Dir))
	fails(t, r.pull(web), "no job scheduler has")
	must(t, Restore(store.Options{Dir: filepath.Dir(r.Dir), Keys: r.Keys}, file))
	must(t, r.pull(web))
}
