//go:build linux

package promises

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Daemons store absolute paths, so their folders must be in the same place in every run. The folders are under
// /run/netns, because the tests get their own empty copy of that folder; see test/leak.
const (
	siteDir = "/run/netns/promises"
	dataDir = siteDir + "/data"
)

// The job counts its runs in a local volume. Its image has no programs, to keep the recording small.
const counterJob = `job "counter" {
	type = "batch"
	task {
		image = "notes"
		args  = ["/tools/busybox", "sh", "-c", "echo -n x >>/data/runs; read runs </data/runs; read note </note; echo $runs $note $FROM_IMAGE $TOKEN"]
		volume "/tools" { host_path = "` + siteDir + `/tools" }
		volume "/data" { name = "runs" }
		secret "token" { env = "TOKEN" }
	}
}`

// site is a master, an agent and a job scheduler with their data in dataDir.
type site struct {
	*cluster.Cluster

	jobs *cluster.Jobs
}

// TestDataFolders starts the current daemons on data folders that were saved from an earlier release's stopped cluster.
// To the daemons, it looks as if the machine has rebooted since then.
func TestDataFolders(t *testing.T) {
	t.Parallel()
	if recorded.Recording() {
		const bootID = "/proc/sys/kernel/random/boot_id" // record with a fake ID, so that every later check looks like a reboot
		s := newSite(t)
		recorded.Must(t, syscall.Mount(cluster.Write(t, t.TempDir(), "boot", "00000000-0000-0000-0000-000000000001\n"), bootID, "", syscall.MS_BIND, ""))
		s.start()
		s.fill()
		s.stop()
		recorded.Must(t, syscall.Unmount(bootID, 0))
		recorded.SaveFolder(t, "cluster", dataDir)
		s.check() // the release that is being recorded must pass the check too
		return
	}
	recorded.Each(t, "cluster.tar.gz", func(t *testing.T, d recorded.Data) {
		s := newSite(t)
		d.Unpack(t, dataDir)
		s.check()
	})
}

func newSite(t *testing.T) *site {
	t.Cleanup(func() { recorded.Must(t, os.RemoveAll(siteDir)) })
	recorded.Run(t, "/", "mkdir", "-p", dataDir, siteDir+"/tools", siteDir+"/images")
	recorded.Run(t, "/", "cp", "/bin/busybox", siteDir+"/tools")
	c := &cluster.Cluster{T: t, Dir: dataDir, Address: cluster.FreeAddress(t), Site: cluster.Site{
		Plugins: cluster.Suite.Bin, Resources: cluster.DefaultResources, NoAuthorizer: true, Master: `hostname = "node"`,
		Agent:     fmt.Sprintf("hostname = \"node\"\ngc_delay = \"876000h\"\nimages {\nregistry = %q\ndisk_headroom = 0\n}", siteDir+"/images"),
		Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", `config { size = "8MiB" }`) },
	}}
	// The agent stores its port, so the port must not change. Use a random loopback address, where that port is free.
	a := &cluster.Agent{Dir: filepath.Join(dataDir, "agent"), Address: fmt.Sprintf("127.%d.%d.1:5051", 1+rand.N(254), rand.N(256))}
	c.Master = cluster.NewDaemon(t, "master", t.TempDir(), "master", cluster.Write(t, siteDir, "master.hcl", c.MasterConfig()))
	a.Daemon = cluster.NewDaemon(t, "agent", t.TempDir(), "agent", cluster.Write(t, siteDir, "agent.hcl", c.AgentConfig(a)))
	c.Agents = []*cluster.Agent{a}
	t.Cleanup(c.End)
	s := &site{c, c.NewJobs("")}
	s.jobs.DataDir = filepath.Join(dataDir, "jobs")
	recorded.Must(t, os.WriteFile(s.jobs.Config, fmt.Appendf(nil, "data_dir = %q\nlisten = %q\nmasters = [%q]\nteam \"default\" { user = \"root\" }\n",
		s.jobs.DataDir, s.jobs.Address, c.Address), 0o600))
	return s
}

func (s *site) start() {
	s.Master.Start()
	s.Agents[0].Start()
	s.jobs.Start()
	s.Wait()
	cluster.Eventually(s.T, "the job scheduler is ready", func() error { return cluster.GetJSON(s.jobs.Address, "/v1/jobs", nil) })
}

func (s *site) stop() {
	for _, d := range []*cluster.Daemon{s.jobs.Daemon, s.Agents[0].Daemon, s.Master} {
		d.End(syscall.SIGTERM)
	}
}

// fill makes the cluster store one of everything.
func (s *site) fill() {
	t := s.T
	writeImage(t, siteDir+"/images/notes:latest.tar")
	says(t, s.Mezzo("quota", "set", "eng", "--limit", "cpus:3"))
	says(t, s.Mezzo("reserve", "node", "disk:100", "--role", "eng"))
	says(t, s.Mezzo("volumes", "create", "node", "orders", "10", "--role", "eng"))
	s.onVolume("echo 38 rows >orders/table")
	recorded.Run(t, cluster.Suite.Bin, "sh", "-c", "printf hush | ./mezzo job secret set token --scheduler "+s.jobs.Address)
	says(t, jobCommand(s.jobs, "run", cluster.Write(t, siteDir, "job.hcl", counterJob)))
	says(t, s.Mezzo("registry", "backup", dataDir+"/registry.backup"))
	says(t, jobCommand(s.jobs, "scheduler", "backup", dataDir+"/jobs.backup"))
	cluster.Write(t, dataDir, "agent-id", s.agentID())
	recorded.Must(t, os.Remove(siteDir+"/images/notes:latest.tar")) // from now on, only the agent's store has the image
}

// check starts the cluster and verifies everything that fill stored. It then restores the backups and checks again.
func (s *site) check() {
	t := s.T
	id, err := os.ReadFile(dataDir + "/agent-id")
	recorded.Must(t, err)
	for _, runs := range []string{"xx", "xxx"} {
		if runs == "xxx" {
			s.stop()
			recorded.Must(t, os.RemoveAll(dataDir+"/master"), os.RemoveAll(s.jobs.DataDir))
			says(t, s.Mezzo("registry", "restore", siteDir+"/master.hcl", dataDir+"/registry.backup"))
			says(t, jobCommand(s.jobs, "scheduler", "restore", s.jobs.Config, dataDir+"/jobs.backup"))
		}
		if s.start(); s.agentID() != string(id) {
			t.Errorf("the agent was %s, and is %s", id, s.agentID())
		}
		says(t, s.Mezzo("quota"), "eng", "3")
		s.onVolume("grep -x '38 rows' orders/table")
		says(t, jobCommand(s.jobs, "restart", "counter"))
		outputs := recorded.Run(t, s.Agents[0].WorkDir(), "find", ".", "-name", "stdout", "-type", "f", "-exec", "cat", "{}", "+")
		for _, want := range []string{"x", runs} { // the first run's sandbox is still there
			if want += " in-the-layer in-the-config hush\n"; !strings.Contains("\n"+outputs, "\n"+want) {
				t.Errorf("no run of the job has printed %q:\n%s", want, outputs)
			}
		}
	}
}

func (s *site) agentID() string {
	var list cluster.Slaves
	if recorded.Must(s.T, s.Get("/slaves", &list)); len(list.Slaves) != 1 {
		s.T.Fatalf("the agents are %v", list.Slaves)
	}
	return list.Slaves[0].ID
}

// onVolume runs a line of shell with the persistent volume. It has to succeed.
func (s *site) onVolume(line string) {
	f := cluster.Subscribe(s.T, s.Cluster, cluster.With(func(i *mesos.FrameworkInfo) { i.Roles = []string{"eng"} }),
		cluster.Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE, mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT))
	volume := cluster.Volume("orders", cluster.Disk(10, "eng"))
	f.Operate(f.OfferWith(volume), cluster.Launch(cluster.Shell("orders", line, cluster.Using(volume))))
	f.End("orders", "STARTING RUNNING FINISHED")
	f.Teardown()
}

// writeImage writes an archive like those of `docker save`.
func writeImage(t *testing.T, path string) {
	dir := t.TempDir()
	cluster.Write(t, dir, "note", "in-the-layer\n")
	recorded.Run(t, dir, "tar", "-cf", "layer.tar", "note")
	cluster.Write(t, dir, "config.json", fmt.Sprintf(`{"os": "linux", "architecture": %q, "config": {"Env": ["FROM_IMAGE=in-the-config"]},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}`, runtime.GOARCH, cluster.Checksum(t, filepath.Join(dir, "layer.tar"))))
	cluster.Write(t, dir, "manifest.json", `[{"Config": "config.json", "RepoTags": ["notes:latest"], "Layers": ["layer.tar"]}]`)
	recorded.Run(t, dir, "tar", "--force-local", "-cf", path, "manifest.json", "config.json", "layer.tar")
}
