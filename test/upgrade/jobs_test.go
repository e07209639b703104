//go:build linux

package upgrade

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// jobFile has one service with an image, a local volume and secrets, and one service with none of these. Each version
// of db writes its own file.
const jobFile = `
variable "image" {}
variable "version" {}

job "db" {
	constraint "hostname" { is = "agent0" }
	task {
		image   = var.image
		command = %q
		env     = { VERSION = var.version }
		files   = { "settings" = "fast" }
		volume "/data" { name = "%s-db" }
		secret "token" { env = "TOKEN" }
		secret "key" { file = "key" }
	}
	update { healthy_for = "1ms" }
}

job "plain" {
	count = 2
	task {
		command = "exec sleep 10000"
		env     = { VERSION = var.version }
	}
	update { healthy_for = "1ms" }
}

job "yearly" {
	type = "batch"
	cron { schedule = "0 0 1 1 *" }
	task { command = "true" }
}
`

// jobs holds the jobs that one user submitted before the upgrade, to the previous release's job scheduler.
type jobs struct {
	site        *site
	owner       cluster.Login
	image, file string
	// ids lists the IDs of the services' instances. views is what those instances see, as returned by look.
	ids, views string
}

func startJobs(s *site, owner cluster.Login, image string) *jobs {
	j := &jobs{site: s, owner: owner, image: image}
	j.file = cluster.Write(s.T, s.Dir, owner.Principal+"-job.hcl", fmt.Sprintf(jobFile, counting("/data/count$VERSION"), owner.Principal))
	u := s.as(owner, s.release)
	for _, name := range []string{"token", "key"} {
		says(s.T, run(u.bin, u.env, "the-"+name, "job", "secret", "set", name))
	}
	j.submit(u, 1)
	j.ids, j.views = j.instanceIDs(), j.look(u)
	if !strings.HasSuffix(j.views, "the-token the-key fast\n") {
		s.T.Fatalf("the jobs see %q", j.views)
	}
	return j
}

func (j *jobs) submit(u user, version int) {
	says(u.t, u.mezzo("job", "run", j.file, "--set", "image="+j.image, "--set", fmt.Sprint("version=", version)))
}

func (j *jobs) status(name string) (s api.Status) {
	out := says(j.site.T, j.site.as(j.owner, j.site.release).mezzo("job", "status", name, "-o", "json"))
	recorded.Must(j.site.T, json.Unmarshal([]byte(out), &s))
	return s
}

// running waits until a job has exactly the wanted number of instances, all running, and returns their IDs.
func (j *jobs) running(name string) (ids []string) {
	cluster.Eventually(j.site.T, name+" has its instances", func() error {
		s := j.status(name)
		ids = nil
		for _, i := range s.Instances {
			if i.Phase == job.Running {
				ids = append(ids, i.ID)
			}
		}
		if len(ids) != s.Wanted || len(s.Instances) != s.Wanted || s.Wanted == 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	return ids
}

func (j *jobs) instanceIDs() string { return fmt.Sprint(j.running("db"), j.running("plain")) }

// look returns the users of the services, and the secrets and files of db.
func (j *jobs) look(u user) string {
	return says(u.t, u.mezzo("exec", j.running("plain")[0], "--", "sh", "-c", "id -u; id -g")) +
		says(u.t, u.mezzo("exec", j.running("db")[0], "--", "sh", "-c", "id -u; id -g; cd $MESOS_SANDBOX; echo $TOKEN $(cat key) $(cat settings)"))
}

// check fails the test unless the jobs still have their original instances.
func (j *jobs) check() {
	if now := j.instanceIDs(); now != j.ids {
		j.site.T.Errorf("the instances of %s were %s, and are %s", j.owner.Principal, j.ids, now)
	}
	if s := j.status("yearly"); s.Number != 1 || s.NextRun.IsZero() {
		j.site.T.Errorf("the cron job is %+v", s)
	}
}

// update submits the same file again, which changes nothing, and then a new version. The new instances must have the
// same users, secrets and files as the old ones.
func (j *jobs) update() {
	t, u := j.site.T, j.site.as(j.owner, cluster.Suite.Bin)
	old := j.running("db")[0]
	cluster.Within(t, 2*cluster.Timeout, "db has the digest of its running image", func() error {
		var s api.Status
		recorded.Must(t, json.Unmarshal([]byte(says(t, u.mezzo("job", "status", "db", "-o", "json"))), &s))
		if !job.ValidDigest(s.Images[j.image]) {
			return fmt.Errorf("it has %v", s.Images)
		}
		return nil
	})
	j.submit(u, 1)
	j.check()
	j.submit(u, 2)
	db := j.running("db")[0]
	if db == old {
		t.Fatalf("the update has kept %s", old)
	}
	if now := j.look(u); now != j.views {
		t.Errorf("the jobs of %s saw %q, and see %q after an update", j.owner.Principal, j.views, now)
	}
	printed := counted(t, "the output of "+old, says(t, u.mezzo("logs", old)))
	// The task prints each number before it writes it to the volume. It can be killed in between, so the volume may be one short.
	if kept := counted(t, "the local volume", says(t, u.mezzo("exec", db, "--", "cat", "/data/count1"))); kept != printed && kept != printed-1 {
		t.Errorf("the local volume has %d of %d rows", kept, printed)
	}
	u.await("1\n", "exec", db, "--", "cat", "/data/count2")
}
