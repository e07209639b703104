//go:build linux

package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
)

// DevicePrefix starts the names of all agents' WireGuard devices.
const DevicePrefix = "mzw"

// Device returns the name of an agent's WireGuard device. The device exists only while the agent has peers on other machines.
func Device(instance string) string { return fmt.Sprintf("%s%.12s", DevicePrefix, instance) }

// tunnel is a WireGuard device, from the kernel or from wireguard-go. Both kinds outlive the plugin.
type tunnel struct {
	name     string
	settings settings
	client   *wgctrl.Client // nil until it's needed
	link     netlink.Link   // nil while there is no device
	// endpoints holds the endpoint last set for each peer. WireGuard may be using a different one, because it follows peers behind NAT.
	endpoints  map[wgtypes.Key]netip.AddrPort
	handshakes *handshakes
}

func newTunnel(name string, s settings, checkInterval time.Duration) *tunnel {
	return &tunnel{name: name, settings: s, handshakes: &handshakes{patience: 2 * checkInterval}}
}

func (t *tunnel) ensure(ctx context.Context, mtu int) error {
	t.link = nil
	link, err := netlink.LinkByName(t.name)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		if err = t.create(ctx); err != nil {
			return err
		}
		link, err = netlink.LinkByName(t.name)
	}
	if err == nil && link.Attrs().MTU != mtu {
		err = netlink.LinkSetMTU(link, mtu)
	}
	if err == nil && link.Attrs().Flags&net.FlagUp == 0 {
		err = netlink.LinkSetUp(link)
	}
	if err == nil {
		err = filter.StartForwarding(t.name)
	}
	if err != nil {
		return fmt.Errorf("set up the WireGuard device %s: %w", t.name, err)
	}
	t.link = link
	return nil
}

func (t *tunnel) create(ctx context.Context) error {
	t.close() // a client that was opened before the WireGuard module was loaded wouldn't use the module
	t.handshakes.forget()
	err := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: t.name, TxQLen: -1}})
	if errors.Is(err, unix.EOPNOTSUPP) {
		return t.startUserspace(ctx)
	}
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("create the WireGuard device %s: %w", t.name, err)
	}
	return nil
}

// startUserspace runs wireguard-go, which creates the device and then daemonizes. It runs in its own session, so
// signals for the plugin's process group don't reach it.
func (t *tunnel) startUserspace(ctx context.Context) error {
	path, err := FindUserspace(t.settings.userspace)
	if err != nil {
		return fmt.Errorf("containers can't reach other machines, because the kernel has no WireGuard and %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, t.name)
	cmd.Dir, cmd.Env, cmd.WaitDelay = "/", []string{}, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	// The last line of output has a timestamp, followed by the reason.
	text := strings.TrimSpace(string(output))
	reason := text[strings.LastIndexByte(text, '\n')+1:]
	if i := strings.Index(reason, "Failed"); i >= 0 {
		reason = reason[i:]
	}
	return fmt.Errorf("the kernel has no WireGuard, and %s doesn't start: %s", path, cmp.Or(reason, err.Error()))
}

// FindUserspace returns the path of wireguard-go. Its argument is the wireguard_go setting.
func FindUserspace(configured string) (string, error) {
	places := []string{"wireguard-go", "/usr/local/bin/wireguard-go", "/usr/bin/wireguard-go", "/usr/bin/wireguard"} // some packages use the last name
	if configured != "" {
		places = []string{configured}
	}
	for _, place := range places {
		if path, err := exec.LookPath(place); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is missing: install the package wireguard-go, or the kernel module wireguard", places[0])
}

// configure brings the device's peers up to date. It applies only the differences, so sessions with unchanged peers continue.
func (t *tunnel) configure(id identity, peers []peer) (err error) {
	if t.client == nil {
		if t.client, err = wgctrl.New(); err != nil {
			return fmt.Errorf("connect to WireGuard: %w", err)
		}
	}
	device, err := t.client.Device(t.name)
	if err != nil {
		return fmt.Errorf("read the WireGuard device %s: %w", t.name, err)
	}
	t.handshakes.observe(device.Peers, time.Now())
	config := wgtypes.Config{Peers: peerChanges(device.Peers, peers, t.endpoints, t.handshakes.probed(id.AgentID, peers))}
	if key := id.key(); device.PublicKey != key.PublicKey() {
		config.PrivateKey = &key
	}
	portErr := t.listen(device.ListenPort)
	if config.PrivateKey != nil || len(config.Peers) > 0 {
		if err := t.client.ConfigureDevice(t.name, config); err != nil {
			return fmt.Errorf("configure the WireGuard device %s: %w", t.name, err)
		}
	}
	t.endpoints = map[wgtypes.Key]netip.AddrPort{}
	for _, p := range peers {
		t.endpoints[p.key] = p.endpoint
	}
	return portErr
}

// listen moves the device to the configured port. It test-binds the port first, because wireguard-go may not report that a port is taken.
func (t *tunnel) listen(current int) error {
	port := int(t.settings.port)
	if current == port {
		return nil
	}
	trial, err := net.ListenUDP("udp", &net.UDPAddr{Port: port})
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("another program has UDP port %d, which WireGuard needs: stop it, or set another port in the endpoint of the plugin cluster", port)
	}
	if err == nil {
		err = errors.Join(trial.Close(), t.client.ConfigureDevice(t.name, wgtypes.Config{ListenPort: &port}))
	}
	if err != nil {
		return fmt.Errorf("let WireGuard listen on UDP port %d: %w", port, err)
	}
	return nil
}

// observe passes the device's current traffic counters to t.handshakes. It returns false if it can't read them.
func (t *tunnel) observe() bool {
	if t.link == nil || t.client == nil {
		return false
	}
	device, err := t.client.Device(t.name)
	if err == nil {
		t.handshakes.observe(device.Peers, time.Now())
	}
	return err == nil
}

// vanished reports whether the device has disappeared since the last call to ensure. That happens when wireguard-go dies.
func (t *tunnel) vanished() bool {
	if t.link == nil {
		return false
	}
	_, err := netlink.LinkByIndex(t.link.Attrs().Index)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		t.link = nil
	}
	return t.link == nil
}

func (t *tunnel) remove() error {
	t.link = nil
	t.handshakes.forget()
	return deleteLink(t.name)
}

func (t *tunnel) close() {
	if t.client != nil {
		_ = t.client.Close()
		t.client = nil
	}
}

func deleteLink(name string) error {
	link, err := netlink.LinkByName(name)
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil && !errors.As(err, new(netlink.LinkNotFoundError)) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete the WireGuard device %s: %w", name, err)
	}
	return nil
}
