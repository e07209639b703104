package upload

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const testMargin = 1 << 20

// limitDisk gives a folder a disk on which large files can take the given number of bytes.
func limitDisk(f *Folder, room int64) {
	f.Disk = func() (free, margin int64) {
		free = room + floorFor(sampleSize, testMargin)
		_ = filepath.Walk(f.Dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil && !info.IsDir() {
				free -= info.Size()
			}
			return nil
		})
		return free, testMargin
	}
}

// deploy sends an upload, and stores a new version of a job that uses it.
func (r registry) deploy(team string, j *job.Job, letter string) error {
	digest, err := put(r.Folder, team, letter)
	if err != nil {
		return err
	}
	n, spec := len(j.Versions)+1, job.Spec{Name: j.Name, Task: job.Task{Uploads: []job.Upload{{Digest: digest}}}}
	j.Versions = append(slices.Clip(j.Versions), &job.Version{Number: n, Revision: n, Time: time.Now(), Spec: spec})
	return r.commit(team, job.Change{Jobs: []*job.Job{new(*j)}})
}

func (r registry) expectUploads(team, want string) {
	r.t.Helper()
	var got string
	for _, letter := range strings.Split("abcdefgh", "") {
		if digest, _ := sample(letter); len(r.lacking([]reference{{team, digest}})) == 0 {
			got += letter
		}
	}
	if got != want {
		r.t.Errorf("team %s has the uploads %q, want %q", team, got, want)
	}
}

func TestDeploymentsGoOnAtTheLimit(t *testing.T) {
	t.Parallel()
	const room = 6*sampleSize + 100
	for name, limit := range map[string]func(*Folder){
		"quota": func(f *Folder) { f.Quota = room - 2*sampleSize },
		"disk":  func(f *Folder) { f.Quota = anySize; limitDisk(f, room) },
	} {
		t.Run(name, func(t *testing.T) {
			r, web, other := newRegistry(t, nil), &job.Job{Name: "web"}, &job.Job{Name: "other"}
			limit(r.Folder)
			must(t, r.deploy("shop", other, "a"))
			must(t, r.deploy("shop", other, "b"))
			running := &job.Instance{ID: "web.1", Job: "web", Version: 1, Revision: 1, Phase: job.Running}
			must(t, r.deploy("ml", web, "a"))
			must(t, r.commit("ml", job.Change{Instances: []*job.Instance{running}}))
			for _, letter := range strings.Split("bcdefgh", "") {
				must(t, r.deploy("ml", web, letter))
			}
			r.expectUploads("ml", "afgh")
			r.expectUploads("shop", "ab")

			r.MaxSize = anySize
			fails(t, r.Check("ml", "", 2*sampleSize), "mezzo job stop --purge")
			r.Sweep(time.Now().Add(2 * grace))
			r.expectUploads("ml", "afgh") // neither a refused upload nor a sweep drops an old version
		})
	}
}

// interruption is an empty reader that calls a function.
type interruption func()

func (i interruption) Read([]byte) (int, error) {
	i()
	return 0, io.EOF
}

func TestPushesAtTheSameTimeLeaveTheMargin(t *testing.T) {
	t.Parallel()
	f := newFolder(t, nil)
	limitDisk(f, sampleSize*3/2)
	digest, content := sample("a")
	overtake := interruption(func() {
		_, err := put(f, "shop", "b")
		must(t, err)
	})
	slow := io.MultiReader(strings.NewReader(content[:100]), overtake, strings.NewReader(content[100:]))
	fails(t, f.Put("ml", digest, sampleSize, slow), "too full")
	if free, _ := f.Disk(); free < floorFor(sampleSize, testMargin) {
		t.Errorf("only %d bytes are free", free)
	}

	limitDisk(f, sampleSize) // large files have taken all that they can get
	small := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(gzipMagic)))
	must(t, f.Put("shop", small, 2, strings.NewReader(gzipMagic)))
}

func TestRemovedImageIsFreedAtOnce(t *testing.T) {
	t.Parallel()
	r, base := newRegistry(t, nil), randomImage(t, 100)
	stays, goes := r.push("ml", withLayer(t, base)), r.push("ml", withLayer(t, base))
	must(t, r.commit("ml", job.Change{Notes: map[string]string{"image:a:1": stays.Digest, "image:b:1": goes.Digest}}))
	tags := r.releaseUntagged(tagSnapshot{})
	must(t, r.commit("ml", job.Change{Notes: map[string]string{"image:b:1": ""}}))
	r.releaseUntagged(tags)
	if got := r.Limits(ImagesOf("ml")).Used; got != 4*minCharge {
		t.Errorf("%d files are left, want the two layers, the config and the manifest of one image", got/minCharge)
	}
	must(t, r.SpreadImage(t.Context(), stays.ClusterImage))
}

// People remove a tag to make room for a push, which often has some of the same layers.
func TestRemovedTagSparesTheNextPush(t *testing.T) {
	t.Parallel()
	r, base := newRegistry(t, nil), randomImage(t, 100)
	goes := r.push("ml", withLayer(t, base))
	must(t, r.commit("ml", job.Change{Notes: map[string]string{"image:a:1": goes.Digest}}))
	tags := r.releaseUntagged(tagSnapshot{})
	must(t, r.commit("ml", job.Change{Notes: map[string]string{"image:a:1": ""}}))
	next := r.push("ml", withLayer(t, base))
	r.releaseUntagged(tags)
	must(t, r.SpreadImage(t.Context(), next.ClusterImage))
}
