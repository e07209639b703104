package launcher

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	goruntime "runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// mezzo-init doesn't keep its rights in a container that could trace it.
func TestProbesWithPtrace(t *testing.T) {
	t.Parallel()
	for kind, refused := range map[containerizer.ProbeKind]bool{containerizer.ProbeCommand: true, containerizer.ProbeTCP: false} {
		plan := &initproto.Plan{Capabilities: &initproto.Capabilities{Permitted: 1 << unix.CAP_SYS_PTRACE}}
		err := newMerged().addProbes(plan, containerizer.AgentInfo{}, containerizer.Spec{Probes: []containerizer.Probe{{Kind: kind}}})
		if (err != nil) != refused || len(plan.Probes) > 0 {
			t.Errorf("kind %d: error %v, probes %v", kind, err, plan.Probes)
		}
	}
}

// Any task on the machine's network can take all ports for new connections. That says nothing about another task's health.
func TestProbeWithoutPorts(t *testing.T) {
	t.Parallel()
	goruntime.LockOSThread() // the thread ends with the test, and its network with it
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	err := exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run()
	if err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("40000 40001"), 0)); err != nil {
		t.Fatal(err)
	}
	l, c, p := &Launcher{}, &container{ctx: t.Context()}, containerizer.Probe{Kind: containerizer.ProbeTCP, Port: 8080}
	if got := l.probe(c, p); got.Outcome != containerizer.ProbeFailed {
		t.Errorf("without a server: %+v", got)
	}
	for _, port := range []string{":8080", ":40000", ":40001"} {
		taken, err := net.Listen("tcp", port)
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
	}
	if got := l.probe(c, p); got.Outcome != containerizer.ProbeSkipped {
		t.Errorf("without ports: %+v", got)
	}
	// A missing address gives the same error, but waiting doesn't help.
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/lo/disable_ipv6", []byte("1"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	p.IPv6 = true
	if got := l.probe(c, p); got.Outcome != containerizer.ProbeFailed {
		t.Errorf("without IPv6: %+v", got)
	}
}

// A principal can have thousands of checks whose servers never answer.
func TestNetworkProbesTakeTurns(t *testing.T) {
	t.Parallel()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	p := containerizer.Probe{Kind: containerizer.ProbeHTTP, Port: netip.MustParseAddrPort(server.Addr().String()).Port()}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	l := &Launcher{}
	for range 2 * connectionsAtOnce {
		probes.Go(func() { l.probe(&container{ctx: ctx, record: record{Principal: "mallory"}}, p) })
	}
	// sendsRequest accepts the next connection, and reports whether it comes from an HTTP probe.
	sendsRequest := func() bool {
		conn, err := server.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		n, _ := conn.Read(make([]byte, 1))
		return n > 0
	}
	for range connectionsAtOnce {
		sendsRequest()
	}
	other := containerizer.Probe{Kind: containerizer.ProbeTCP, Port: p.Port}
	if got := l.probe(&container{ctx: ctx, record: record{Principal: "shop"}}, other); got.Outcome != containerizer.ProbeAnswered {
		t.Fatalf("another principal's probe: %+v", got)
	}
	if sendsRequest() {
		t.Errorf("more than %d probes of one principal have connected", connectionsAtOnce)
	}
}

// Making a socket in a container's network is most of a probe's work, so a principal's probes do that one at a time.
func TestSocketsTakeTurns(t *testing.T) {
	t.Parallel()
	l := &Launcher{config: Config{Namespaces: true}}
	done, err := l.entering.lines.Take(t.Context(), "mallory", 1)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	// These containers have no process, so a probe that gets its turn is skipped.
	for principal, timeout := range map[string]time.Duration{"mallory": 50 * time.Millisecond, "shop": 0} {
		p := containerizer.Probe{Kind: containerizer.ProbeTCP, Port: 1, Timeout: timeout}
		got := l.probe(&container{ctx: t.Context(), record: record{Principal: principal}}, p)
		if waited := got.Outcome == containerizer.ProbeTimedOut; waited != (principal == "mallory") {
			t.Errorf("%s: %+v", principal, got)
		}
	}
}
