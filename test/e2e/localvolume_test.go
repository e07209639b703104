//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// withLocalVolume mounts a local volume at the path "data". size may be empty.
func withLocalVolume(name, size string) cluster.Change {
	return func(task *mesos.TaskInfo) {
		v := &mesos.Volume_Source_DockerVolume{Driver: new("local"), Name: &name}
		if size != "" {
			v.DriverOptions = &mesos.Parameters{Parameter: []*mesos.Parameter{{Key: new("size"), Value: &size}}}
		}
		task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{{
			Mode: mesos.Volume_RW.Enum(), ContainerPath: new("data"), Source: &mesos.Volume_Source{Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: v},
		}}}
	}
}

// localVolumes returns what `mezzo volumes local` lists for somebody, as NAME:SIZE:USED:IN-USE with sizes in MiB.
func localVolumes(t *testing.T, c *cluster.Cluster, who cluster.Login) string {
	t.Helper()
	var all []struct {
		Name  string `json:"name"`
		Size  int64  `json:"size_bytes"`
		Used  int64  `json:"used_bytes"`
		InUse bool   `json:"in_use"`
	}
	r := c.MezzoAs(who, "volumes", "local", "-o", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &all); err != nil || r.Status != 0 {
		t.Fatal(r, err)
	}
	var texts []string
	for _, v := range all {
		texts = append(texts, fmt.Sprintf("%s:%d:%d:%v", v.Name, v.Size>>20, v.Used>>20, v.InUse))
	}
	return strings.Join(texts, " ")
}

func startWithLocalVolumes(t *testing.T) (*cluster.Cluster, *cluster.Framework) {
	t.Helper()
	site := guarded(t)
	site.Isolators = func(c *cluster.Cluster) string {
		return c.Plugin("volume", "local", "config {\n max_size = \"3GiB\"\n}")
	}
	c := cluster.Start(t, site)
	return c, cluster.Subscribe(t, c, as(webTeam, "eng/web"))
}

func TestTeamChoosesSizeOfLocalVolume(t *testing.T) {
	t.Parallel()
	_, f := startWithLocalVolumes(t)
	for id, step := range []struct{ volume, size, command string }{
		{"web-default", "", "fallocate -l 1200M data/f"},
		{"web-db", "100MB", "echo rows >data/table && ! fallocate -l 100M data/f && rm data/f"},
		{"web-db", "2GB", "grep rows data/table && fallocate -l 1500M data/f && ! fallocate -l 2G data/f && rm data/f"},
		{"web-db", "100MB", "grep rows data/table && fallocate -l 1500M data/f"},
	} {
		f.Launch(cluster.Shell(fmt.Sprint(id), step.command, withLocalVolume(step.volume, step.size)))
		f.End(fmt.Sprint(id), "STARTING RUNNING FINISHED")
	}
	for size, want := range map[string]string{"4GiB": "max_size is 3072 MiB", "huge": "is not a size"} {
		f.Launch(cluster.Shell(size, "true", withLocalVolume("web-db", size)))
		if got := f.Await(size, mesos.TaskState_TASK_FAILED).GetMessage(); !strings.Contains(got, want) {
			t.Errorf("size %s: got %q, want %q", size, got, want)
		}
	}
}

func TestTeamManagesItsLocalVolumes(t *testing.T) {
	t.Parallel()
	c, f := startWithLocalVolumes(t)
	const name = "web-a/b c" // it's escaped on the disk and in the URL
	f.Launch(cluster.Shell("fill", "head -c 3145728 /dev/zero >data/table", withLocalVolume(name, "16MiB")))
	agent := f.End("fill", "STARTING RUNNING FINISHED").GetAgentId().GetValue()
	f.StepAside()
	admin := cluster.Subscribe(t, c, as(operator, "ops"))
	admin.Launch(cluster.Shell("other", "true", withLocalVolume("payroll", "8MiB")))
	admin.End("other", "STARTING RUNNING FINISHED")
	admin.StepAside()
	f.StepBack()
	lists := func(who cluster.Login, want string) {
		t.Helper()
		if got := localVolumes(t, c, who); got != want {
			t.Errorf("%s sees %q, want %q", who.Principal, got, want)
		}
	}
	says := func(status int, want string, args ...string) {
		t.Helper()
		r := c.MezzoAs(webTeam, append([]string{"volumes", "local"}, args...)...)
		if r.Status != status || !strings.Contains(r.Stdout+r.Stderr, want) {
			t.Errorf("want status %d and %q: %s", status, want, r)
		}
	}
	lists(operator, "payroll:8:0:false "+name+":16:3:false")
	says(1, "not allowed", "grow", agent, "payroll", "1GB")
	says(1, "not allowed", "delete", agent, "payroll", "--yes")
	says(1, "not allowed", "delete", agent, "unknown", "--yes")
	says(1, "has no volume", "delete", agent, "web-unknown", "--yes")
	for path, method := range map[string]string{"/volumes": "GET", "/volumes/delete?driver=local&name=payroll": "POST"} {
		if r := cluster.Ask(t, method, c.Agents[0].Address, path, "", nil); r.Status != http.StatusForbidden {
			t.Errorf("%s at an agent without authentication: %v", path, r)
		}
	}
	says(2, "is not a size", "grow", agent, name, "1.5x")
	says(1, "don't shrink", "grow", agent, name, "8MiB")
	says(1, "max_size", "grow", agent, name, "4GiB")
	says(0, "grown to 64MiB", "grow", agent, name, "64MiB")
	says(0, "64MiB", agent)

	f.Launch(cluster.Shell("check", "test -s data/table && fallocate -l 40M data/f && rm data/f", withLocalVolume(name, "16MiB")))
	f.End("check", "STARTING RUNNING FINISHED")
	f.Run(cluster.Shell("user", "exec sleep 1000", withLocalVolume(name, "")))
	lists(webTeam, name+":64:3:true")
	says(1, "a task uses it", "delete", agent, name, "--yes")
	f.Kill("user", 0)
	f.Await("user", mesos.TaskState_TASK_KILLED)
	says(1, "add --yes", "delete", agent, name)
	cluster.Eventually(t, "the volume is deleted", func() error {
		if r := c.MezzoAs(webTeam, "volumes", "local", "delete", agent, name, "--yes"); r.Status != 0 {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	lists(webTeam, "")
	lists(operator, "payroll:8:0:false")
}
