//go:build linux

package jobs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// retiredCopy waits until the list has a retired volume, and returns its name.
func (u *user) retiredCopy() (name string) {
	u.t.Helper()
	cluster.Eventually(u.t, "a retired volume", func() error {
		var all []job.VolumeStatus
		if err := json.Unmarshal([]byte(u.mezzo("job", "volume", "list", "-o", "json").Stdout), &all); err != nil {
			return err
		}
		n := slices.IndexFunc(all, func(v job.VolumeStatus) bool { return v.State == job.VolumeRetired })
		if n < 0 {
			return os.ErrNotExist
		}
		name = all[n].Name
		return nil
	})
	return name
}

// An import restores what an export saved, and a bad archive changes nothing. The import keeps the old data as a
// retired copy. That copy can be deleted, but the volume in use can't.
func TestVolumeGoesThroughAnArchive(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }})
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	volume := func(args ...string) cluster.Result { return u.mezzo(append([]string{"job", "volume"}, args...)...) }
	says(t, u.run("db", writer(1)), 0)
	u.shows("db", "v1")
	says(t, volume("list"), 0, "data", "db", " MiB (1%)")

	archive := filepath.Join(t.TempDir(), "data.tgz")
	says(t, volume("export", "data", archive), 0, "exported")
	says(t, volume("export", "missing", archive), 1, "missing")
	says(t, u.run("db", writer(2)), 0)
	says(t, volume("import", "data", cluster.Write(t, t.TempDir(), "notes.txt", "no archive")), 1, "the import of data failed")
	u.shows("db", "v1 v2")

	says(t, u.run("db", writer(3)), 0)
	says(t, volume("import", "data", archive), 0, "the import is done", "The replaced copy stays", "1 of 1 ready")
	u.shows("db", "v1 v3")
	says(t, volume("list", "data"), 0, "ID: ", "Latest operation: import")

	retired := u.retiredCopy()
	says(t, volume("delete", "data", "--yes"), 1, "db")
	says(t, volume("delete", retired), 1, "add --yes")
	says(t, volume("delete", retired, "--yes"), 0, "deleted")
}
