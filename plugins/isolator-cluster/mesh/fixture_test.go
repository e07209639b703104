//go:build linux

package mesh

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/hook-cluster/leaser"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

var shop = lease.Group{Principal: "shop"}

// cluster runs the real master-side plugin, and a router in a network namespace. Machine N is behind the router, at 10.7.N.1.
type cluster struct {
	t      *testing.T
	store  *plugintest.Store
	router string

	mu        sync.Mutex
	documents document.Set
	readers   map[document.Reader]bool
}

func newCluster(t *testing.T, addresses string) *cluster {
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	t.Parallel()
	c := &cluster{t: t, store: plugintest.NewStore("cluster"), router: namespace(t), readers: map[document.Reader]bool{}}
	c.must(netns.Do(c.router, func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }))
	host := sdk.Host{Instance: "cluster", Logger: slog.New(slog.DiscardHandler), Documents: c.store}
	hook, err := leaser.New(t.Context(), host, leaser.Config{Range: addresses, BlockSize: 64, MaxBlocksPerAgent: 8})
	c.must(err)
	c.subscribe(hook)
	c.store.SetRights(document.Rights{Leading: true})
	hook.UpdateRights(document.Rights{Leading: true})
	t.Cleanup(func() { hook.UpdateRights(document.Rights{}) })
	go func() {
		for backoff.Sleep(t.Context(), 5*time.Millisecond) == nil {
			c.store.Deliver(t.Context(), c)
		}
	}()
	return c
}

func namespace(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "net")
	if err := netns.Make(path); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Unmount(path, unix.MNT_DETACH) })
	return path
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// eventually repeats an attempt until it succeeds.
func (c *cluster) eventually(attempt func() error) {
	c.t.Helper()
	err := attempt()
	for began := time.Now(); err != nil && time.Since(began) < time.Minute; err = attempt() {
		time.Sleep(20 * time.Millisecond)
	}
	c.must(err)
}

// awaitReport waits until the masters' report contains the given text. A healthy network's report is {}.
func (c *cluster) awaitReport(text string) {
	c.t.Helper()
	c.eventually(func() error {
		if got := c.store.Get(document.Key{Owner: "cluster", Name: clusternet.ReportName}).Data; !strings.Contains(string(got), text) {
			return fmt.Errorf("the report is %s, want %q in it", got, text)
		}
		return nil
	})
}

func (c *cluster) UpdateDocuments(ctx context.Context, u document.Update) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.documents.Apply(u)
	for r := range c.readers {
		r.UpdateDocuments(ctx, u)
	}
	return nil
}

func (c *cluster) subscribe(r document.Reader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readers[r] = true
	r.UpdateDocuments(c.t.Context(), document.Update{Complete: true, Put: slices.Collect(maps.Values(c.documents))})
}

// agent is a mesh on a machine. An address on the machine's loopback stands in for a container.
type agent struct {
	*cluster
	*Mesh

	n                      int
	id, instance, dir, net string
	config                 Config
	// unreconciled is the number of upcoming writes during which the leader doesn't yet know any of the agent's tasks.
	unreconciled atomic.Int32
}

// machine returns an agent on a new machine. It isn't running yet.
func (c *cluster) machine(n int) *agent {
	a := c.agentOn(n, namespace(c.t))
	a.plug()
	return a
}

func (c *cluster) agentOn(n int, machine string) *agent {
	a := &agent{cluster: c, n: n, id: fmt.Sprint("S", n), instance: rand.Text(), dir: c.t.TempDir(), net: machine}
	c.t.Cleanup(a.powerOff)
	return a
}

func (a *agent) plug() {
	file, err := os.Open(a.net)
	a.must(err)
	defer file.Close()
	name := "to" + rand.Text()[:8]
	a.must(netns.Do(a.router, func() error {
		veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name, TxQLen: -1}, PeerName: "eth0", PeerNamespace: netlink.NsFd(file.Fd())}
		return errors.Join(netlink.LinkAdd(veth), addAddress(name, fmt.Sprintf("10.7.%d.254/24", a.n)))
	}))
	a.do(func() error {
		return errors.Join(addAddress("eth0", fmt.Sprintf("10.7.%d.1/24", a.n)), netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(10, 7, byte(a.n), 254)}))
	})
}

func addAddress(device, prefix string) error {
	link, err := netlink.LinkByName(device)
	if err != nil {
		return err
	}
	return errors.Join(netlink.AddrReplace(link, &netlink.Addr{IPNet: ipNetOf(netip.MustParsePrefix(prefix))}), netlink.LinkSetUp(link))
}

func (a *agent) do(f func() error) {
	a.t.Helper()
	a.must(netns.Do(a.net, f))
}

// Write stores the mesh's changes. It rejects any change that an agent isn't allowed to make.
func (a *agent) Write(ctx context.Context, changes ...document.Change) (uint64, error) {
	if err := (document.Rights{Entry: document.AgentEntry(a.id)}).Check("cluster", changes...); err != nil {
		return 0, err
	}
	// As the leader does, also write the list of principals that have tasks on the agent.
	launched := document.Key{Owner: "cluster", Name: lease.LaunchedName(a.id)}
	data := `{"containers":["shop","local","later",""]}`
	if a.unreconciled.Add(-1) >= 0 {
		data = "{}"
	}
	witness := document.Change{Key: launched, Replaces: a.store.Get(launched).Version, Audience: document.Masters, Data: []byte(data)}
	return a.store.Write(ctx, append(changes, witness)...)
}

// start simulates starting the plugin on an agent that has registered with the masters.
func (a *agent) start() *agent {
	a.startAlone()
	a.UpdateRights(document.Rights{Entry: document.AgentEntry(a.id)})
	return a
}

// startAlone simulates starting the plugin without a master: it receives the documents, but may not write any.
func (a *agent) startAlone() {
	host := sdk.Host{Instance: "cluster", DataDir: a.dir, Logger: slog.New(slog.NewTextHandler(a.t.Output(), nil)).With("agent", a.id), Documents: a}
	var err error
	a.Mesh, err = New(host, a.config, func(lease.View) error { return nil })
	a.must(err)
	a.checkInterval = 500 * time.Millisecond
	a.enter = func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		file, _ := os.Open(a.net)
		defer file.Close()
		if err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(err)
		}
	}
	a.subscribe(a.Mesh)
	a.must(a.Start(a.instance))
}

func (a *agent) powerOff() {
	if a.Mesh != nil {
		a.Close()
	}
	a.do(func() error { return Remove(a.instance) })
}

// reboot simulates a reboot: the agent gets a new network namespace, and keeps only its files.
func (a *agent) reboot() {
	a.powerOff()
	a.do(func() error { return deleteLink("eth0") })
	old := a.net
	a.t.Cleanup(func() { a.net = old }) // cleanups registered before the reboot need the old namespace
	a.net = namespace(a.t)
	a.t.Cleanup(a.powerOff)
	a.plug()
}

// container starts a server at the first address of the group's block. The server replies with the client's IP address.
func (a *agent) container(g lease.Group) netip.Addr {
	a.t.Helper()
	blocks, err := a.Blocks(a.t.Context(), g, 1)
	a.must(err)
	var l net.Listener
	a.do(func() error {
		err = addAddress("lo", blocks[0].Addr().String()+"/32")
		if err == nil {
			l, err = net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(netip.AddrPortFrom(blocks[0].Addr(), 80)))
		}
		return err
	})
	a.t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			fmt.Fprint(conn, conn.RemoteAddr().(*net.TCPAddr).IP)
			conn.Close()
		}
	}()
	return blocks[0].Addr()
}

// call connects from an address of the agent's machine to a container.
func (a *agent) call(from, to netip.Addr) error {
	return netns.Do(a.net, func() error {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: from.AsSlice()}, Timeout: 2 * time.Second}
		conn, err := dialer.Dial("tcp4", netip.AddrPortFrom(to, 80).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(10 * time.Second))
		if seen, err := io.ReadAll(conn); string(seen) != from.String() {
			return fmt.Errorf("the server saw %q instead of %s: %v", seen, from, err)
		}
		return nil
	})
}

func (a *agent) awaitCall(from, to netip.Addr) {
	a.t.Helper()
	a.eventually(func() error { return a.call(from, to) })
}

// device returns the agent's WireGuard device, or nil if there is none.
func (a *agent) device() (link netlink.Link) {
	a.do(func() error {
		link, _ = netlink.LinkByName(Device(a.instance))
		return nil
	})
	return link
}

func (a *agent) kernelHasWireGuard() bool {
	return netns.Do(a.net, func() error {
		return errors.Join(netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: "trial"}}), deleteLink("trial"))
	}) == nil
}

// userspace returns the PID of the agent's wireguard-go process, or 0 if there is none.
func (a *agent) userspace() (pid int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range paths {
		if line, _ := os.ReadFile(path); strings.HasSuffix(string(line), "\x00"+Device(a.instance)+"\x00") {
			fmt.Sscanf(path, "/proc/%d", &pid)
		}
	}
	return pid
}
