//go:build linux

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// withVolume mounts a local volume at the path "data". If id isn't empty, the task requires an existing volume, identified by id.
func withVolume(name, id string) cluster.Change {
	return func(task *mesos.TaskInfo) {
		source := &mesos.Volume_Source{
			Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: new("local"), Name: &name},
		}
		task.Container = &mesos.ContainerInfo{
			Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("data"), Source: source}},
		}
		if id != "" {
			task.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("mezzo.volume:" + name), Value: &id}}}
		}
	}
}

// The volume plugin from 0.2.0 can't check that a volume exists, so the current agent checks instead. After an upgrade, the
// current plugin assigns IDs to the old volumes, even while they're in use.
func TestVolumesGetIDs(t *testing.T) {
	if *releaseCommit != "58a4a171" {
		t.Skip("the test is about the plugins of 0.2.0")
	}
	plugins := filepath.Join(t.TempDir(), "plugins")
	install := func(from string, names ...string) {
		recorded.Must(t, os.MkdirAll(plugins, 0o755), os.Chmod(filepath.Dir(plugins), 0o755))
		recorded.Run(t, from, append([]string{"cp", "--remove-destination", "-t", plugins}, names...)...)
	}
	install(cluster.Suite.Bin, "allocator-drf", "authorizer-opa", "isolator-cgroups", "isolator-linux", "mezzo-init")
	install(releaseBin(t), "volume-local")
	c := cluster.Start(t, cluster.Site{Plugins: plugins, Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("volume", "local", "config {\n size = \"16MiB\"\n}")
	}})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	recorded.Must(t, os.MkdirAll(a.WorkDir()+"/plugins/volume-local/volumes/folder", 0o700))
	f.Run(cluster.Shell("image", "echo rows >data/table; exec sleep 1000", withVolume("image", "")), cluster.Shell("folder", "exec sleep 1000", withVolume("folder", "")))
	ask := func(method, request string, status int) string {
		t.Helper()
		r := cluster.Ask(t, method, c.Address, "/agents/"+f.Latest("image").GetAgentId().GetValue()+"/volumes"+request, "", nil)
		if r.Status != status {
			t.Fatalf("%s: got %v, want %d", request, r, status)
		}
		return r.Body
	}
	f.Launch(cluster.Shell("missing", "true", withVolume("missing", "exists")), cluster.Shell("exists", "true", withVolume("image", "exists")))
	f.End("exists", "STARTING RUNNING FINISHED")
	f.Await("missing", mesos.TaskState_TASK_FAILED)
	ask(http.MethodPost, "/snapshot?driver=local&name=image&to=copy", http.StatusNotImplemented)
	if list := ask(http.MethodGet, "", http.StatusOK); strings.Contains(list, "missing") || strings.Contains(list, `"id"`) {
		t.Errorf("the release's plugin lists %s", list)
	}

	a.Kill()
	install(cluster.Suite.Bin, "volume-local")
	cluster.Write(t, filepath.Dir(a.Config), filepath.Base(a.Config), c.AgentConfig(a))
	c.Restart(a)
	var list struct{ Volumes []struct{ Name, ID string } }
	recorded.Must(t, json.Unmarshal([]byte(ask(http.MethodGet, "", http.StatusOK)), &list))
	if len(list.Volumes) != 2 || list.Volumes[0].ID == "" || list.Volumes[1].ID == "" {
		t.Fatalf("today's plugin lists %+v", list)
	}
	ask(http.MethodPost, "/snapshot?driver=local&name=image&to=copy", http.StatusOK)
	for i, v := range list.Volumes {
		f.Launch(cluster.Shell(fmt.Sprint(i), "true", withVolume(v.Name, v.ID)))
		f.End(fmt.Sprint(i), "STARTING RUNNING FINISHED")
	}
	f.Launch(cluster.Shell("copy", "grep rows data/table", withVolume("copy", "exists")))
	f.End("copy", "STARTING RUNNING FINISHED")
}

// An agent from 0.2.0 creates any volume that's missing, so today's scheduler must check that a volume exists before a launch.
func TestSchedulerChecksVolumesOnOldAgents(t *testing.T) {
	if *releaseCommit != "58a4a171" {
		t.Skip("the test is about the agents of 0.2.0")
	}
	s := startSite(t)
	j := startJobs(s, team, serveImage(t))
	replace(s.jobs.Daemon, nil)
	u := s.as(team, cluster.Suite.Bin)
	u.await("web-db", "job", "volume", "list")
	j.update()

	before := j.running("db")[0]
	if r := u.mezzo("job", "volume", "move", "web-db", "--to", "agent1"); !strings.Contains(fmt.Sprint(r), "couldn't run on agent1") {
		t.Errorf("a move against the job's constraint: %v", r)
	}
	if r := u.mezzo("job", "volume", "export", "web-db", filepath.Join(t.TempDir(), "db.tar")); !strings.Contains(fmt.Sprint(r), "upgrade it") {
		t.Errorf("an export: %v", r)
	}
	if now := j.running("db")[0]; now != before {
		t.Errorf("the refusals have replaced %s with %s", before, now)
	}

	says(t, u.mezzo("job", "stop", "db"))
	s.as(operator, s.release).await("", "volumes", "local", "delete", "agent0", "web-db", "--yes")
	says(t, u.mezzo("job", "run", j.file, "--set", "image="+j.image, "--set", "version=3", "--detach"))
	u.await("was last seen on agent0, which no longer has it", "job", "status", "db")
	says(t, u.mezzo("job", "abandon", "db", "agent0"))
	j.running("db")
}
