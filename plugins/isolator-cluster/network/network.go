//go:build linux

// Package network is the isolator that connects containers to the cluster network. It gives each container an address,
// a network namespace, and a veth through which the machine routes to it. Package mesh gets the addresses from the
// masters and connects the machines, and package filter decides who reaches whom.
//
// Everything that carries packets is in the kernel, so containers keep talking while the plugin is down.
//
// The package imports only the SDK, those two packages, a few in internal, netlink and nftables.
package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"

	"github.com/google/nftables"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/mesh"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Isolator connects containers to the network. All it knows about them can be recovered from the disk.
type Isolator struct {
	log        *slog.Logger
	dns        netns.DNS
	cgroupRoot string
	blocked    []netip.Prefix
	reserved   []int // the machine's ports that can't be forwarded to containers
	// unfit is the reason why this agent can't use the cluster network, or nil. Tasks that don't need the network still run.
	unfit error

	store     store
	addresses *pool
	mesh      *mesh.Mesh
	firewall  firewall
}

// New returns an isolator, or an error that says what is wrong with the configuration. It changes nothing on the machine.
func New(_ context.Context, host sdk.Host, c Config) (*Isolator, error) {
	blocked, rangeErr := c.blocked()
	i := &Isolator{
		log: host.Logger, dns: c.dns(), cgroupRoot: c.CgroupRoot, blocked: blocked, reserved: c.ReservedPorts,
		store: store{host.DataDir}, addresses: newPool(),
	}
	var err error
	i.mesh, err = mesh.New(host, c.mesh(), i.firewall.setView)
	if err := errors.Join(err, rangeErr, c.checkPorts(), i.dns.Check("dns")); err != nil {
		return nil, err
	}
	if i.unfit = checkMachine(); i.unfit != nil {
		host.Warn(explain("containers can't join", i.unfit))
	}
	return i, nil
}

// checkMachine returns an error if the machine can't even run a single-machine network.
func checkMachine() error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("the plugin runs as user %d; run the agent as root", os.Geteuid())
	}
	if _, err := new(nftables.Conn).ListTables(); err != nil {
		return fmt.Errorf("use nftables: %w (the kernel needs nf_tables, and the agent CAP_NET_ADMIN)", err)
	}
	return filter.CheckKernel()
}

// Resources adds the agent attributes that tell frameworks that this agent has the cluster network.
func (i *Isolator) Resources(ctx context.Context, _ isolator.ResourcesRequest, emit func(isolator.Contribution) error) error {
	var c isolator.Contribution
	if i.unfit == nil {
		c.Attributes = attributes()
	}
	if err := emit(c); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// UpdateDocuments receives the leases of all agents.
func (i *Isolator) UpdateDocuments(ctx context.Context, u document.Update) error {
	return i.mesh.UpdateDocuments(ctx, u)
}

// UpdateRights lets the plugin ask the masters for addresses.
func (i *Isolator) UpdateRights(r document.Rights) { i.mesh.UpdateRights(r) }

// Recover reserves the addresses of recorded containers, and joins the network. It returns the containers that the agent
// doesn't know about. A failure to join is only logged, so that the agent can still run tasks that don't need the network.
func (i *Isolator) Recover(_ context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	recorded, err := i.store.containers(r.Instance)
	if err != nil {
		return nil, err
	}
	isKnown := func(c isolator.Container) bool {
		return slices.ContainsFunc(r.Containers, func(k isolator.Container) bool { return k.ID == c.ID })
	}
	var earlier recovered
	for _, c := range recorded {
		found := i.recoverAddress(c)
		if found == nil {
			continue
		}
		earlier.all = append(earlier.all, found.forFilter())
		if !isKnown(c) || slices.Contains(r.Ended, c.ID) {
			earlier.ended = append(earlier.ended, found.Address)
		}
	}
	i.addresses.recoverReleased(i.store.released())
	config := filter.Config{Instance: r.Instance, TaskCgroup: i.cgroupRoot, Blocked: i.blocked, Log: i.log}
	for _, port := range i.reserved {
		config.Services = append(config.Services, uint16(port)) //nolint:gosec // checkPorts has checked it
	}
	i.firewall.expect(config, earlier, i.mesh)
	if err := i.join(r.Instance); err != nil {
		i.log.Error("containers can't join the network", "error", err)
	}
	return slices.DeleteFunc(append(recorded, i.containersWithCgroups(r.Instance)...), isKnown), nil
}

// recoverAddress reserves a container's address, and returns its record. It returns nil if there is no readable record.
func (i *Isolator) recoverAddress(c isolator.Container) *record {
	r, err := i.store.load(c)
	if err != nil {
		i.log.Error("could not read the record of a container", "container", c.ID, "error", err)
	}
	if r != nil {
		i.addresses.reserve(c.ID, r.Group, r.Address)
	}
	return r
}

func (i *Isolator) join(instance string) error {
	if i.unfit != nil {
		return i.unfit
	}
	// Mount netns.Dir before any container starts, so that each container can unmount its own copy of the mount.
	if err := netns.Share(); err != nil {
		return fmt.Errorf("prepare %s: %w", netns.Dir, err)
	}
	if err := i.store.open(instance); err != nil {
		return err
	}
	return i.mesh.Start(instance)
}

// Usage returns the containers' network traffic counters.
func (i *Isolator) Usage(ctx context.Context, r isolator.UsageRequest) (map[string]isolator.Usage, error) {
	return netns.Usage(ctx, r.Containers, namespacePath)
}

func namespacePath(c isolator.Container) string { return netns.ClusterPath(c) }

var (
	_ isolator.Cleaner     = (*Isolator)(nil)
	_ isolator.UsageReader = (*Isolator)(nil)
	_ isolator.Contributor = (*Isolator)(nil)
	_ document.Author      = (*Isolator)(nil)
)
