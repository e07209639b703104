//go:build linux

package apps

import (
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// refuseMappedOverlays makes an overlay on an ID-mapped mount fail as it does on Linux 5.15, for programs that this
// goroutine starts. A seccomp filter can't follow pointers, so it recognizes a container's overlay by the mount flags.
// As a result, it also refuses the overlays of containers without a user namespace.
func refuseMappedOverlays(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()      // never unlocked, so the filtered thread ends with the test
	const number, flags = 0, 40 // offsets in struct seccomp_data
	const load, equals, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load, K: number},
		{Code: equals, K: unix.SYS_MOUNT, Jf: 3},
		{Code: load, K: flags},
		{Code: equals, K: unix.MS_NODEV, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)},
		{Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); err != 0 {
		t.Fatal(err)
	}
}

// On a kernel like Ubuntu 22.04's, a team can run a Compose file like the guide's first example, and the volume keeps
// its data. Disk limits still apply.
func TestComposeWithoutMappedOverlays(t *testing.T) { //nolint:paralleltest // it starts many daemons
	shared := t.TempDir()
	saveServers(t, shared)
	refuseMappedOverlays(t)
	lan.RunMachines(t, shared, `
		cluster 1; teams shop
		cat >compose.yaml <<-'END'
		name: shop
		services:
		  web:
		    image: box
		    restart: always
		    command: [sh, -c, "cd /; echo hello >index.html; exec busybox httpd -f -p 8080"]
		    ports: ["8080:8080"]
		    depends_on:
		      db: {condition: service_healthy}
		  db:
		    image: servers
		    restart: always
		    command: [sh, -c, "mkdir -p /var/run/postgresql; exec postgres-entrypoint postgres -c fsync=off"]
		    environment: {POSTGRES_PASSWORD: secret, PGDATA: /var/lib/postgresql/data}
		    volumes: ["data:/var/lib/postgresql/data"]
		    healthcheck: {test: pg_isready -h db}
		volumes:
		  data:
		END
		sql() { as shop-dev exec shop/db -- psql -U postgres -qtA -c "$1"; }
		as shop-dev job run compose.yaml
		curl -fsS -m 30 10.7.0.1:8080
		as shop-dev exec shop/web -- busybox cat /proc/self/uid_map
		sql "CREATE TABLE notes AS SELECT 'the volume has lasted'"
		as shop-dev job stop --purge shop/
		as shop-dev job run compose.yaml
		sql 'SELECT * FROM notes'

		as shop-dev job run --detach - <<-'END'
		job "greedy" {
		  task {
		    image   = "box"
		    command = "busybox dd if=/dev/zero of=/large bs=1M count=30; exec busybox sleep 1000"
		    cpus    = 0.1
		    disk    = 10
		  }
		}
		END
		eventually 'as shop-dev job status greedy | grep "exceeds quota"'
		on 1 mezzo doctor $dir/agent.hcl || true`,
		`^hello$`, `^ +0 +[1-9]\d+ +65536$`, `^the volume has lasted$`, `no overlays for user namespaces.*gets a copy`)
}
