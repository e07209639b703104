//go:build linux

// Package training trains a model with PyTorch on two agents, each on a machine of its own.
package training

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

// patience is how long a command or a condition may take. Each worker loads a gigabyte of libraries.
const patience = 8 * time.Minute

// The machines' addresses are 10.0.0.1 and up, in this order.
var machines = []string{"master1", "agent1", "agent2"}

const masterConfig = `master {
  listen       = "10.0.0.1:5050"
  agent_listen = "10.0.0.1:5052"
  data_dir     = "/var/lib/mezzo/master"
  insecure     = true
}
plugin "allocator" "drf" {}
plugin "hook" "cluster" {}
`

const jobsConfig = `data_dir = "/var/lib/mezzo/jobs"
masters  = ["10.0.0.1:5050"]
listen   = "10.0.0.1:5055"
insecure = true

team "default" { user = "nobody" }
`

const agentConfig = `agent {
  listen    = "%s:5051"
  masters   = ["10.0.0.1:5050"]
  work_dir  = "/var/lib/mezzo/agent"
  resources = "cpus:4;mem:8192;disk:10000;ports:[31000-32000]"
  insecure  = true
}
plugin "isolator" "cgroups" {}
plugin "isolator" "cluster" {}
plugin "isolator" "cni" {}
`

// site is the cluster that the tutorial begins with.
type site struct {
	dir  string
	pids map[string]int // the PID of one process on each machine, by machine name
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startSite(t *testing.T) *site {
	t.Helper()
	s := &site{dir: t.TempDir(), pids: map[string]int{}}
	shareFolder(t)
	hosts := "127.0.0.1 localhost\n"
	for i, name := range machines {
		s.boot(t, name)
		hosts += fmt.Sprintf("10.0.0.%d %s\n", i+1, name)
	}
	s.run(t, "master1", "ip link add eth0 type bridge")
	for i, name := range machines {
		if i > 0 {
			s.run(t, "master1", fmt.Sprintf("ip link add name to-%s master eth0 up type veth peer name eth0 netns %d", name, s.pids[name]))
		}
		s.run(t, name, fmt.Sprintf(`ip address add 10.0.0.%d/24 dev eth0; ip link set eth0 up
			printf %q >/etc/hosts; : >/etc/resolv.conf; rm -rf /etc/cni`, i+1, hosts))
	}
	s.start(t, "master1", masterConfig, syscall.SIGTERM, "master")
	for i, name := range machines[1:] {
		s.run(t, name, "install -D -m 644 configs/networks/bridge.conflist /etc/cni/net.d/bridge.conflist")
		t.Cleanup(func() { s.run(t, name, "isolator-cluster remove /var/lib/mezzo/agent/plugins/isolator-cluster") }) // after the agent has ended
		s.start(t, name, fmt.Sprintf(agentConfig, fmt.Sprint("10.0.0.", i+2)), syscall.SIGUSR1, "agent")
	}
	s.run(t, "master1", "mezzo wait --agents 2 --timeout 2m")
	s.start(t, "master1", jobsConfig, syscall.SIGTERM, "job", "scheduler")
	s.await(t, "master1", "mezzo job status", "No jobs")
	return s
}

// shareFolder creates /srv/training, a folder that all machines share. Its mounts are visible only to this package's tests.
func shareFolder(t *testing.T) {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	must(t, unix.Mount("tmpfs", "/srv", "tmpfs", 0, "mode=755"))
	t.Cleanup(func() { must(t, unix.Unmount("/srv", unix.MNT_DETACH)) })
	must(t, os.MkdirAll("/srv/training/venv", 0o755))
	must(t, os.Chmod("/srv/training", 0o777))
	if err := unix.Mount(filepath.Join(cache, "mezzo-test", "training"), "/srv/training/venv", "", unix.MS_BIND, ""); err != nil {
		t.Fatalf("mount PyTorch: %v: run scripts/deps training", err)
	}
}

// boot makes a machine, with its own network, host name, /etc, /run and /var/lib.
func (s *site) boot(t *testing.T, name string) {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "unshare", "--mount", "--net", "--uts", "bash", "../e2e/testdata/machine", name)
	cmd.Stderr = os.Stderr
	ready, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	_, err = ready.Read(make([]byte, 16))
	must(t, err)
	s.pids[name] = cmd.Process.Pid
}

func (s *site) enter(machine string) []string {
	return []string{"nsenter", "--target", fmt.Sprint(s.pids[machine]), "--mount", "--net", "--uts"}
}

// start starts a daemon on a machine. When the test ends, the daemon is stopped with the given signal.
func (s *site) start(t *testing.T, machine, config string, end syscall.Signal, command ...string) {
	t.Helper()
	name := machine + "-" + command[0]
	file := cluster.Write(t, s.dir, name+".hcl", config)
	if strings.Contains(config, "plugin ") {
		s.run(t, machine, "mezzo plugin lock "+file)
	}
	d := cluster.NewDaemon(t, name, s.dir, append(command, file)...)
	d.Through, d.Env = s.enter(machine), []string{"no_proxy=*"}
	d.Start()
	t.Cleanup(func() { d.End(end) })
}

// try runs commands on a machine, in the repository, and returns their output.
func (s *site) try(t *testing.T, machine, script string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), patience) // cleanups call try after t.Context is canceled
	defer cancel()
	args := append(s.enter(machine), "bash", "-euo", "pipefail", "-c", `cd "$MEZZO"; `+script)
	var complaints strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr, cmd.WaitDelay = &complaints, cluster.Timeout
	cmd.Env = slices.Concat(cluster.Environment(),
		[]string{"MEZZO=" + cluster.Suite.Root, "MEZZO_MASTER=10.0.0.1:5050", "PATH=" + cluster.Suite.Bin + ":" + os.Getenv("PATH"), "no_proxy=*"})
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("on %s: %s: %w\n%s%s", machine, script, err, out, &complaints)
	}
	return string(out), err
}

// run is like try, for commands that must succeed.
func (s *site) run(t *testing.T, machine, script string) string {
	t.Helper()
	out, err := s.try(t, machine, script)
	must(t, err)
	return out
}
