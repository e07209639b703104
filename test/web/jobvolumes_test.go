//go:build linux

package web

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The list has each volume's job, machine, fullness and last backup. A backup that fails shows there, and on its job's page.
func TestVolumesOfJobs(t *testing.T) {
	t.Parallel()
	withVolumes := func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Agent: `hostname = "node-1"`, Isolators: withVolumes})
	s := &jobScene{c, c.StartJobs()}
	p := startBrowser(t).open(t, "http://"+s.scheduler.Address)
	p.visit("/volumes", "No local volumes yet")

	nowhere := cluster.FreeAddress(t) // nothing listens here, so the backup will fail to pull its image
	secret := base64.StdEncoding.EncodeToString([]byte("RESTIC_REPOSITORY=rest:http://" + nowhere + "/\nRESTIC_PASSWORD=password"))
	post(t, s.scheduler, "/v1/jobs", fmt.Sprintf(`{"secrets": {"backups": %q}, "jobs": [{"name": "shop/db", "task": {
		"command": "head -c 30M /dev/urandom >data/rows; sync data/rows; exec sleep 1000", "volume": [
		{"path": "data", "name": "default_db", "size": "64MiB", "backup": {"secret": "backups", "image": "%s/restic"}},
		{"path": "files", "name": "default_files", "size": "16MiB"}]}}]}`, secret, nowhere))
	p.shows("default_db Present shop/db node-1", "default_files Present shop/db node-1")
	p.until(`/ [4-6]\d%% of [56][\d.]+ MB Never/.test(%s)`, pageText) // the file system takes some of the 64 MB

	post(t, s.scheduler, "/v1/volumes/backup", `{"volume": "default_db"}`)
	p.shows("default_db Problem", "its last backup failed")
	p.inspect("job-volumes")
	p.use(phone)
	p.shows("Last backup: Never")
	p.use(desktop)
	p.fill("main [type=search]", "files")
	p.hides("default_db")
	p.click("shop/db")
	p.shows("Volume: default_db on node-1: its last backup failed")
}
