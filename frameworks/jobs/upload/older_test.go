package upload

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// A backup has the image of every stored version. An old image that has lost a layer doesn't keep the backup from working.
func TestBackupHasTheImagesOfOldVersions(t *testing.T) {
	t.Parallel()
	r := newRegistry(t, testKeys(t))
	var images []stored
	web := &job.Job{Name: "web", Stable: 5}
	for number := 1; number <= 5; number++ {
		image := r.push("ml", randomImage(t, 100))
		spec := job.Spec{Name: "web", Task: job.Task{Image: "images.mezzo/ml/shop/web@" + image.Digest}}
		web.Versions = append(web.Versions, &job.Version{Number: number, Revision: number, Previous: number - 1, Spec: spec})
		images = append(images, image)
	}
	must(t, r.commit("ml", job.Change{Jobs: []*job.Job{web}}))
	must(t, os.Remove(r.path(ImagesOf("ml"), images[0].layers[0])))

	archive := httptest.NewRecorder()
	must(t, r.ServeArchive(archive, httptest.NewRequest(http.MethodGet, "/", nil)))
	file := filepath.Join(t.TempDir(), "backup")
	must(t, os.WriteFile(file, archive.Body.Bytes(), 0o600))
	must(t, os.RemoveAll(r.Dir))
	must(t, Restore(store.Options{Dir: filepath.Dir(r.Dir), Keys: r.Keys}, file))
	for _, image := range images[1:] {
		must(t, r.pull(image))
	}
}
