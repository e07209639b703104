//go:build linux

package workloads

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// docker is a Docker daemon with its own containerd, sockets and data.
type docker struct {
	dir, client string
	env         []string
}

// daemons runs in a mount namespace with an empty /run, so the daemons can't find those of the machine.
const daemons = `
mount -t tmpfs tmpfs /run || exit
containerd --config containerd.toml & containerd=$!
dockerd --config-file "$PWD/daemon.json" --iptables=false & dockerd=$!
trap 'kill $dockerd; wait $dockerd' TERM
wait $dockerd
kill $containerd
wait`

func startDocker(t *testing.T) *docker {
	t.Helper()
	dir, err := os.MkdirTemp("", "docker") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	usr := installed(t, "../docker.io/usr")
	d := &docker{dir: dir, client: filepath.Join(usr, "bin", "docker"), env: []string{
		fmt.Sprintf("PATH=%s/bin:%[1]s/sbin:%s", usr, os.Getenv("PATH")), "HOME=" + dir, "DOCKER_HOST=unix://" + dir + "/docker.sock",
	}}
	cluster.Write(t, dir, "containerd.toml", fmt.Sprintf(`version = 2
root = "%s/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
[grpc]
address = "%[1]s/containerd.sock"`, dir))
	cluster.Write(t, dir, "daemon.json", fmt.Sprintf(`{"hosts": ["unix://%s/docker.sock"], "containerd": "%[1]s/containerd.sock",
		"data-root": "%[1]s/data", "deprecated-key-path": "%[1]s/key.json"}`, dir))

	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	cmd := exec.Command("sh", "-c", daemons)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, d.env, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()))
	})
	cluster.Eventually(t, "Docker starts", func() error {
		if _, err := os.Stat(filepath.Join(dir, "docker.sock")); err != nil || d.try(t, "version").Status != 0 {
			return errors.New(read(t, log.Name()))
		}
		return nil
	})
	return d
}

// try runs a `docker` command.
func (d *docker) try(t *testing.T, args ...string) cluster.Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), d.client, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = d.env, &stdout, &stderr
	must(t, cmd.Start())
	_ = cmd.Wait() // the result has the exit status
	return cluster.Result{Stdout: stdout.String(), Stderr: stderr.String(), Status: cmd.ProcessState.ExitCode()}
}

// do runs a command that must succeed, and returns its output.
func (d *docker) do(t *testing.T, args ...string) string {
	t.Helper()
	r := d.try(t, args...)
	if r.Status != 0 {
		t.Fatalf("docker %s: %s", strings.Join(args, " "), r)
	}
	return strings.TrimSpace(r.Stdout)
}
