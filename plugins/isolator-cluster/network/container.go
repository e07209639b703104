//go:build linux

package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Prepare connects a container if its task asks for the cluster network. After an error, Cleanup or the next Prepare removes any leftovers.
func (i *Isolator) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	if !slices.ContainsFunc(s.Networks, func(n isolator.Network) bool { return n.Name == clusternet.Name }) {
		return i.planOutside(s), nil
	}
	r, err := recordFor(s)
	if err != nil {
		return isolator.Plan{}, err
	}
	if err := checkReserved(slices.Concat(r.forFilter().Forwards, r.parsed.FrontDoor), i.reserved); err != nil {
		return isolator.Plan{}, err
	}
	if err := checkBindings(r.parsed.Bindings); err != nil {
		return isolator.Plan{}, err
	}
	if err := checkDoorPorts(r.parsed.FrontDoor); err != nil {
		return isolator.Plan{}, err
	}
	if err := i.firewall.checkForwards(r.forFilter().Forwards); err != nil {
		return isolator.Plan{}, err
	}
	hostname, err := netns.Hostname(s)
	if err != nil {
		return isolator.Plan{}, err
	}
	if err := i.connect(ctx, s.Container, r); err != nil {
		return isolator.Plan{}, explain("connect to", err)
	}
	folder, addresses := i.store.folder(s.Container), []string{r.Address.String()}
	if err := (netns.Files{Hostname: hostname, Addresses: addresses, DNS: i.dnsFor(r)}).Write(folder); err != nil {
		return isolator.Plan{}, netns.Visible(err)
	}
	return isolator.Plan{
		Namespaces: []isolator.Namespace{{Type: isolator.NetworkNamespace, Path: namespacePath(s.Container)}, {Type: isolator.UTSNamespace}},
		Mounts:     netns.FileMounts(folder, s),
		Hostname:   hostname,
		Networks:   []isolator.NetworkAddresses{{Network: clusternet.Name, Addresses: addresses}},
		Passive:    true,
	}, nil
}

// dnsFor returns a container's DNS settings. An internal container gets no servers, because queries for outside names are a way out.
// The names of jobs still resolve.
func (i *Isolator) dnsFor(r *record) netns.DNS {
	if r.parsed.Private.Internal() && !r.Downloading {
		return netns.DNS{Nameservers: []string{netip.IPv4Unspecified().String()}}
	}
	return i.dns
}

// planOutside plans a container that isn't on the cluster network. It never fails, so a broken cluster network can't block such tasks.
func (i *Isolator) planOutside(s isolator.Spec) isolator.Plan {
	if len(s.Networks) > 0 || i.unfit != nil {
		return isolator.Plan{Passive: true}
	}
	cgroups, err := i.makeCgroups(s.Container)
	if err != nil {
		i.log.Warn("could not tell the firewall about a task on the agent's network", "container", s.Container.ID, "error", err)
	}
	return isolator.Plan{CgroupPaths: cgroups, Passive: true}
}

// explain adds the network's name to an error, and gives the error a code that makes it visible to the task's user.
func explain(action string, err error) error {
	code := sdk.CodeOf(err)
	if code == sdk.Unknown {
		code = sdk.FailedPrecondition
	}
	return sdk.Errorf(code, "%s network %q: %w", action, clusternet.Name, err)
}

func (i *Isolator) connect(ctx context.Context, c isolator.Container, r *record) (err error) {
	if err := i.join(c.Instance); err != nil {
		return err
	}
	if r.Address, err = i.addressFor(ctx, c, r); err != nil {
		return err
	}
	if err := i.store.save(c, r); err != nil {
		return err
	}
	path, link := namespacePath(c), vethOf(c, r.Address)
	if err := netns.Make(path); err != nil {
		return err
	}
	if err := netns.TakeSlot(path, c.Instance, r.Group.Principal, i.addresses.countOf(r.Group.Principal)); err != nil {
		return err
	}
	if err := link.create(path, i.mesh.MTU()); err != nil {
		return err
	}
	if err := i.firewall.add(r.forFilter()); err != nil {
		return err
	}
	return link.start(path)
}

// addressFor returns a container's address. If an earlier attempt to connect the container reserved an address,
// addressFor reuses that address and undoes the rest of the attempt.
func (i *Isolator) addressFor(ctx context.Context, c isolator.Container, r *record) (netip.Addr, error) {
	if address, ok := i.addresses.of(c.ID); ok {
		return address, i.disconnect(c, address)
	}
	return i.addresses.take(c.ID, r.Group, func(needed int) ([]netip.Prefix, error) { return i.blocks(ctx, r.Group, needed) })
}

const setupTimeout = 10 * time.Second

// blocks returns a group's address blocks. The error is permanent if the masters don't run hook-cluster, because retrying wouldn't help.
func (i *Isolator) blocks(ctx context.Context, group lease.Group, needed int) ([]netip.Prefix, error) {
	isSetUp := func() bool { return i.mesh.View().Network.Range.IsValid() }
	if !isSetUp() {
		short, stop := context.WithTimeout(ctx, setupTimeout)
		defer stop()
		if _, err := i.mesh.Blocks(short, group, needed); err != nil && !isSetUp() {
			return nil, netns.Visible(err)
		}
	}
	return i.mesh.Blocks(ctx, group, needed)
}

// Cleanup disconnects a container, and removes its namespace and files. Only then can its address go to another container.
func (i *Isolator) Cleanup(_ context.Context, r isolator.CleanupRequest) error {
	c := r.Container
	address, ok := i.addresses.of(c.ID)
	if !ok {
		return i.forget(c) // the container is on another network, or its record was damaged
	}
	if err := i.disconnect(c, address); err != nil {
		return explain("disconnect from", err)
	}
	i.store.forgetReleased(i.addresses.expire(time.Now()))
	i.store.noteReleased(address)
	if err := i.store.remove(c); err != nil {
		return netns.Visible(err)
	}
	i.addresses.release(c.ID)
	return nil
}

func (i *Isolator) disconnect(c isolator.Container, address netip.Addr) error {
	// Remove the veth first, so that no new flow starts after the filter has ended the old flows. Removing the namespace
	// wouldn't always remove the veth: if the task passed a socket to another process, that socket keeps the namespace alive.
	if err := vethOf(c, address).remove(); err != nil {
		return err
	}
	if err := i.firewall.remove(address); err != nil {
		return fmt.Errorf("remove the container's rules: %w", err)
	}
	return netns.Remove(namespacePath(c))
}

// forget cleans up after a container that has no address in the pool.
func (i *Isolator) forget(c isolator.Container) error {
	if !i.store.has(c) {
		i.removeCgroups(c)
		return nil
	}
	if err := netns.Remove(namespacePath(c)); err != nil {
		return netns.Visible(err)
	}
	return netns.Visible(i.store.remove(c))
}
