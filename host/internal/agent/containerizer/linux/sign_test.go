//go:build linux && !cgroups2

package linux_test

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// Only a task with the key can connect. In an image, mezzo-init has dropped most of its rights by then.
func TestSignedConnections(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, nil)
	keyed := func(id, line string) containerizer.Spec {
		spec := r.shell(id, line)
		spec.User = "nobody"
		spec.Command.Environment = []containerizer.Variable{{Name: "MEZZO_TCP_KEY", Value: "the same for both tasks"}}
		return spec
	}
	r.launch(keyed("server", `nc -ll -e echo hello $MEZZO_TCP_KEY &
		until found=$(grep -h ":0000 0A .* 0 $(ls -l /proc/$!/fd/3 | sed -n 's/.*socket:.\([0-9]*\).$/\1/p' | grep . || echo none) " /proc/net/tcp* 2>/dev/null | grep .)
		do sleep 0.01; done; set -- $found; echo $((0x${2#*:})); wait`))
	until(t, "it listens", func() bool { return r.read("server", "stdout") != "" })
	port := strings.TrimSpace(r.read("server", "stdout"))
	if _, stdout, stderr := r.runToEnd(keyed("client", "nc 127.0.0.1 "+port)); stdout != "hello\n" {
		t.Errorf("with the key: %q, %q", stdout, stderr)
	}
	if conn, err := net.DialTimeout("tcp", "127.0.0.1:"+port, 200*time.Millisecond); err == nil { // the kernel doesn't answer at all
		_ = conn.Close()
		t.Error("a stranger has connected")
	}
	r.c.Destroy(t.Context(), "server")
	r.end("server")
}

// mezzo-init's garbage collector is off, and a command can make any number of calls.
func TestSigningKeepsNoMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	spec := r.shell("task", `exec /usr/bin/python3 -Sc '
import socket
def used(): return int(open("/proc/1/status").read().split("RssAnon:")[1].split()[0])
s, before = socket.socket(), used()
for _ in range(20000): s.listen()
print(used() - before)'`)
	spec.Command.Environment = []containerizer.Variable{{Name: "MEZZO_TCP_KEY", Value: "at least sixteen bytes"}}
	_, stdout, stderr := r.runToEnd(spec)
	if grown, err := strconv.Atoi(strings.TrimSpace(stdout)); err != nil || grown > 5000 {
		t.Errorf("mezzo-init has grown by %q KiB: %s", stdout, stderr)
	}
}
