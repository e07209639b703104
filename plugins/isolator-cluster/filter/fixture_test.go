//go:build linux

package filter

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

var testCgroup = fmt.Sprintf("mezzo-filter-test-%d", time.Now().UnixNano())

func TestMain(m *testing.M) {
	leak.OwnNetwork()
	code := m.Run()
	if made, err := findCgroup(testCgroup); err == nil {
		_ = os.Remove(made.folder)
	}
	os.Exit(code)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// space is a network namespace.
type space struct {
	t    testing.TB
	file *os.File
}

func newSpace(t testing.TB) space {
	t.Helper()
	s := space{t: t}
	must(t, kernel.OnOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			s.file, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	}))
	t.Cleanup(func() { _ = s.file.Close() })
	return s
}

func (s space) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), s.file.Fd()) }

// enter moves the goroutine into the namespace for good.
func (s space) enter() {
	runtime.LockOSThread()
	if err := unix.Setns(int(s.file.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(err)
	}
}

func (s space) do(f func() error) error {
	return kernel.OnOwnThread(func() error {
		s.enter()
		return f()
	})
}

func (s space) run(input, program string, args ...string) string {
	s.t.Helper()
	var out []byte
	err := s.do(func() (err error) {
		cmd := exec.Command(program, args...)
		cmd.Stdin = strings.NewReader(input)
		out, err = cmd.CombinedOutput()
		return err
	})
	if err != nil {
		s.t.Fatalf("%s %v %s: %v: %s", program, args, input, err, out)
	}
	return string(out)
}

// ip runs a batch of ip(8) commands, separated by semicolons.
func (s space) ip(format string, args ...any) {
	s.t.Helper()
	s.run(strings.ReplaceAll(fmt.Sprintf(format, args...), "; ", "\n")+"\n", "ip", "-batch", "-")
}

// serve answers TCP and UDP on a port with "NAME CLIENT".
func (s space) serve(name string, port int) {
	s.t.Helper()
	var listener net.Listener
	var packets net.PacketConn
	must(s.t, s.do(func() (err error) {
		if listener, err = net.Listen("tcp", fmt.Sprint(":", port)); err == nil {
			packets, err = net.ListenPacket("udp", fmt.Sprint(":", port))
		}
		return err
	}))
	s.t.Cleanup(func() { _, _ = listener.Close(), packets.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				for _, err := conn.Read(make([]byte, 1)); err == nil; _, err = conn.Read(make([]byte, 1)) {
					fmt.Fprint(conn, name, " ", conn.RemoteAddr())
				}
			}()
		}
	}()
	go func() {
		for _, from, err := packets.ReadFrom(make([]byte, 1)); err == nil; _, from, err = packets.ReadFrom(make([]byte, 1)) {
			_, _ = packets.WriteTo(fmt.Append(nil, name, " ", from), from)
		}
	}()
}

// ask returns one of these values if it gets no answer.
const refused, silent = "refused", "silent"

func (s space) dial(d net.Dialer, network, address string) (conn net.Conn, err error) {
	err = s.do(func() error {
		conn, err = d.Dial(network, address)
		return err
	})
	if err == nil {
		s.t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

func ask(conn net.Conn, err error, patience time.Duration) string {
	answer, n := make([]byte, 100), 0
	if err == nil {
		_ = conn.SetDeadline(time.Now().Add(patience))
		if _, err = conn.Write([]byte("?")); err == nil {
			n, err = conn.Read(answer)
		}
	}
	var timeout net.Error
	switch {
	case err == nil:
		return string(answer[:n])
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.EPERM), errors.Is(err, syscall.ECONNRESET):
		return refused
	case errors.As(err, &timeout) && timeout.Timeout():
		return silent
	default:
		return err.Error()
	}
}

// expect opens a new flow to the address, and checks that the answer starts with want.
func (s space) expect(network, address, want string) string {
	s.t.Helper()
	return s.expectWith(net.Dialer{}, network, address, want)
}

func (s space) expectWith(d net.Dialer, network, address, want string) string {
	s.t.Helper()
	if d.Timeout = 5 * time.Second; want == silent {
		d.Timeout = 300 * time.Millisecond
	}
	conn, err := s.dial(d, network, address)
	got := ask(conn, err, d.Timeout)
	if !strings.HasPrefix(got, want) {
		s.t.Errorf("%s to %s: got %q, want %q", network, address, got, want)
	}
	return got
}

func (s space) expectBoth(address, want string) {
	s.t.Helper()
	s.expect("tcp", address, want)
	s.expect("udp", address, want)
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// machine is an agent's machine. Machine N has the address 192.0.2.N, and its blocks are in 10.112.N.0/24:
// shop's begins at 0, billing's at 64 and the front doors' at 128.
type machine struct {
	space

	instance string
	view     lease.View
	blocked  []netip.Prefix
	filter   *Filter
	// lacks reports whether the machine's simulated kernel should refuse an expression.
	lacks func(expr.Any) bool
}

func leaseOf(n int) lease.Lease {
	l := lease.Lease{Endpoint: netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:5054", n)), ReadsTags: true}
	for i, group := range []lease.Group{{Principal: "shop"}, {Principal: "billing"}, {Principal: "admin", Kind: lease.FrontDoor}} {
		l.Blocks = append(l.Blocks, lease.Block{Group: group, Prefix: netip.MustParsePrefix(fmt.Sprintf("10.112.%d.%d/26", n, 64*i))})
	}
	return l
}

func viewOf(own, peer int) lease.View {
	return lease.View{
		Network: lease.Network{Range: netip.MustParsePrefix("10.112.0.0/12")},
		Own:     leaseOf(own), Peers: map[string]lease.Lease{"peer": leaseOf(peer)},
	}
}

// newMachines returns two machines and their router (outside, at 192.0.2.100). A veth stands in for WireGuard.
func newMachines(t testing.TB) (a, b *machine, outside space) {
	t.Helper()
	outside = newSpace(t)
	outside.ip("link set lo up; link add lan up type bridge; addr add 192.0.2.100/24 dev lan")
	a, b = &machine{space: newSpace(t), instance: "a", view: viewOf(1, 2)}, &machine{space: newSpace(t), instance: "b", view: viewOf(2, 1)}
	a.ip("link add mzw0 mtu 1400 type veth peer name mzw0 mtu 1400 netns %s", b.path())
	for i, m := range []*machine{a, b} {
		outside.ip("link add port%d up master lan type veth peer name eth0 netns %s", i, m.path())
		m.ip("link set lo up; link set eth0 up; addr add 192.0.2.%d/24 dev eth0; route add default via 192.0.2.100; "+
			"link set mzw0 up; addr add 169.254.9.%[1]d/24 dev mzw0; route add 10.112.0.0/12 via 169.254.9.%d", i+1, 2-i)
		m.run("", "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0", "net.ipv4.conf.eth0.rp_filter=0",
			"net.ipv4.icmp_ratelimit=0")
		m.open()
	}
	return a, b, outside
}

func (m *machine) open(recovered ...Container) {
	m.t.Helper()
	config := Config{Instance: m.instance, TaskCgroup: testCgroup, Blocked: m.blocked, Log: slog.New(slog.DiscardHandler), onThread: m.enter}
	if m.lacks != nil {
		config.editChains = m.breakLacking
	}
	must(m.t, m.do(func() (err error) {
		m.filter, err = Open(config, m.copyOfView(), recovered)
		return err
	}))
	m.t.Cleanup(m.filter.Close)
}

func (m *machine) setView() {
	m.t.Helper()
	must(m.t, m.do(func() error { return m.filter.SetView(m.copyOfView()) }))
}

// copyOfView returns a view that the filter can read in the background while the test changes its own.
func (m *machine) copyOfView() lease.View {
	view := m.view
	view.Peers = maps.Clone(view.Peers)
	return view
}

type container struct {
	space
	Container
}

// start starts a container that answers on the ports 80 and 81.
func (m *machine) start(name, address string, labels map[string]string, forwards ...clusternet.Forward) container {
	m.t.Helper()
	c := m.attach(address, labels, forwards...)
	c.serve(name, 80)
	c.serve(name, 81)
	return c
}

func (m *machine) attach(address string, labels map[string]string, forwards ...clusternet.Forward) container {
	m.t.Helper()
	parsed, err := netlabel.ParseLabels(labels)
	must(m.t, err)
	c := container{newSpace(m.t), Container{Address: netip.MustParseAddr(address), Labels: parsed, Forwards: forwards, Created: time.Now()}}
	c.Principal = "shop" // the owner of testZones
	m.ip("link add %s up type veth peer name eth0 netns %s; route append local 169.254.1.1 dev %[1]s; "+
		"route add %[3]s dev %[1]s src 169.254.1.1", VethName(m.instance, c.Address), c.path(), address)
	c.ip("link set lo up; link set eth0 up; addr add %s/32 dev eth0; route add default via 169.254.1.1 dev eth0 onlink", address)
	must(m.t, m.do(func() error { return m.filter.Add(c.Container) }))
	return c
}

func (m *machine) remove(c container) {
	m.t.Helper()
	must(m.t, m.do(func() error { return m.filter.Remove(c.Address) }))
	m.ip("link del %s", VethName(m.instance, c.Address))
}

// asTask runs f with this process in the tasks' cgroup, so the filter treats f's sockets like a host-network task's.
func asTask(t *testing.T, f func()) {
	t.Helper()
	tasks, err := findCgroup(testCgroup)
	must(t, err)
	own, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	_, home, _ := strings.Cut(string(own), "0::")
	must(t, os.WriteFile(tasks.folder+"/cgroup.procs", []byte("0"), 0))
	defer func() {
		must(t, os.WriteFile(strings.TrimSuffix(tasks.folder, testCgroup)+strings.TrimSpace(home)+"/cgroup.procs", []byte("0"), 0))
	}()
	f()
}

// count adds a rule that counts packets, and returns a function that reports whether it has seen any.
func (s space) count(hook, match string) func() bool {
	s.t.Helper()
	s.run(fmt.Sprintf("table inet count { chain c { type filter hook %s priority 500; %s counter; }; }\n", hook, match), "nft", "-f", "-")
	return func() bool { return !strings.Contains(s.run("", "nft", "list table inet count"), "packets 0 ") }
}

func both(machinePort, containerPort uint16) []clusternet.Forward {
	return []clusternet.Forward{
		{MachinePort: machinePort, ContainerPort: containerPort, Protocol: clusternet.TCP},
		{MachinePort: machinePort, ContainerPort: containerPort, Protocol: clusternet.UDP},
	}
}
