//go:build linux

package jobs

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestOldUploadsMakeRoom(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s := c.NewJobs(rootTeam + "\nmax_upload_mib = 2\nteam_uploads_mib = 4")
	s.Start()
	u, p := newUser(t, leader.Login{}, s), newProject(t)
	s.AwaitLog("msg=subscribed")
	for range 5 { // three fit
		p.addNoise("code/data/set", 1<<20)
		says(t, u.mezzo("job", "run", p.job("a", "", `command = "./run.sh one";  upload "code" {}`)), 0, "uploaded", "succeeded")
	}
	says(t, u.mezzo("job", "rollback", "a", "1"), 1, "roll back to version 1", "old versions lose their uploads")
	says(t, u.mezzo("job", "rollback", "a", "3"), 0, "succeeded")
}
