package launcher

import (
	"errors"
	"net"
	"os"
	"os/exec"
	goruntime "runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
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
