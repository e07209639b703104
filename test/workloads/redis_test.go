//go:build linux

package workloads

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func redisImage(t *testing.T) string {
	return push(t, serveRegistry(t)+"/redis", v1.Config{
		Entrypoint:   []string{"redis-entrypoint"},
		Cmd:          []string{"redis-server"},
		Env:          []string{searchPath},
		WorkingDir:   "/data",
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"6379/tcp": {}},
	}, append(debian(t, "redis:x:999:999::/home/redis:/bin/sh\n", "redis:x:999:\n"), packages(t, "redis"), layerOf(t,
		script(t, "redis-entrypoint"),
		entry{name: "data/", mode: 0o755, owner: 999},
	))...)
}

// Unlike the stock server, Debian's refuses clients from other machines by default.
const redisJob = `
variable "release" {}

job "cache" {
  task {
    image    = %q
    args     = ["redis-server", "/etc/redis.conf"]
    env      = { RELEASE = var.release }
    files    = { "/etc/redis.conf" = "protected-mode no" }

    port "redis" { to = 6379 }
    volume "/data" { name = "web_cache" }
  }
}`

// By default, Redis doesn't save a handful of keys right away. They survive only if Redis gets to shut down cleanly.
func TestRedisKeepsItsData(t *testing.T) {
	team, job := startSite(t).member, fmt.Sprintf(redisJob, redisImage(t))
	redis := func(want string, command ...string) {
		t.Helper()
		address, err := team.address(t.Context(), "cache")
		must(t, err)
		host, port, _ := net.SplitHostPort(address)
		cmd := exec.Command(installed(t, "redis/usr/bin/redis-cli"), append([]string{"-h", host, "-p", port}, command...)...)
		cmd.Env = []string{"LD_LIBRARY_PATH=" + filepath.Dir(installed(t, "redis/usr/lib/*/libjemalloc.so.*"))}
		if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != want {
			t.Fatalf("%s: got %q, %v, want %q", command, out, err, want)
		}
	}
	team.run(t, job, "--set", "release=1")
	redis("1", "INCR", "visits")
	team.run(t, job, "--set", "release=2")
	redis("2", "INCR", "visits")
	team.mezzo(t, "job", "stop", "cache")
	team.mezzo(t, "job", "restart", "cache")
	redis("3", "INCR", "visits")

	if got := team.mezzo(t, "exec", "cache", "--", "stat", "-c", "%U", "/data/dump.rdb"); got != "redis\n" {
		t.Errorf("the data belongs to %q, want redis", got)
	}
}
