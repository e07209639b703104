//go:build linux

// Package cni is an isolator that connects containers to the networks that their tasks ask for. It makes a network namespace for
// each container, and runs CNI plugins, which connect the namespace to the networks. It also gives containers their own host
// name, /etc/hosts and /etc/resolv.conf, and measures their traffic. Containers that ask for no network use the machine's.
//
// The package imports only the SDK, a few packages in internal, libcni, procfs, protobuf and golang.org/x/sys/unix.
package cni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/plugins/internal/flow"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Isolator connects containers to networks. All it knows about them can be recovered from the disk.
type Isolator struct {
	config Config
	runner *runner
	log    *slog.Logger
	data   string // has a folder for each agent, with a folder for each container

	searching turn.Lines      // by principal; see searchesAtOnce
	deleting  turn.Lines      // by container ID, so that only one DEL runs for it at a time
	stale     sync.Map        // *staleMappings by container ID
	owners    sync.Map        // the principals of containers on the machine's network, by container ID; a restart loses them
	checked   resource.Ranges // ports that are checked, if Config.Ports is set
	listeners listeners
	families  families
	holders   holders
	sweeper   flow.Sweeper
}

// New returns an isolator, or an error that says what is wrong with the configuration.
func New(_ context.Context, host sdk.Host, c Config) (*Isolator, error) {
	if os.Geteuid() != 0 {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "can't create network namespaces as user %d; run the agent as root, or remove this plugin", os.Geteuid())
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	c.warn(host)
	i := &Isolator{config: c, runner: &runner{timeout: c.Timeout}, log: host.Logger, data: host.DataDir}
	i.holders.all = map[string]holder{}
	if c.Ports != nil {
		i.checked, _ = c.Ports.bounds() // which check has found valid
		i.listeners.every = c.Ports.Interval
	}
	return i, nil
}

// Recover counts the addresses of the containers that are connected, or were when the machine stopped. It notes the port mappings of those
// that have ended, and returns those that the agent doesn't know.
func (i *Isolator) Recover(_ context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	// Containers can detach the folder only if it's mounted before they start. An error matters only to those with a network, which try again.
	_ = netns.Share()
	folders, err := os.ReadDir(filepath.Join(i.data, r.Instance))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list connected containers: %w", err)
	}
	running := make(map[string]bool, len(r.Containers)) // has all known containers
	for _, c := range r.Containers {
		running[c.ID] = true
	}
	for _, id := range r.Ended {
		running[id] = false
	}
	var unknown []isolator.Container
	for _, f := range folders {
		found := isolator.Container{ID: f.Name(), Instance: r.Instance}
		runs, known := running[found.ID]
		if connected, _ := i.load(found); connected != nil { // one unreadable record must not stop all launches
			i.recount(found, connected)
			if !runs {
				i.noteStale(found, connected)
			}
		}
		if t, err := i.loadTenant(found); err == nil {
			i.families.set(found.ID, t)
		}
		if !known {
			unknown = append(unknown, found)
		}
	}
	return unknown, nil
}

// Prepare connects a container to the networks that its task asks for. After an error, Cleanup or the next Prepare disconnects it
// again.
func (i *Isolator) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	i.freePorts(ctx, s.Principal, s.Resources)
	if i.leavesAlone(s.Networks) {
		return isolator.Plan{Passive: true}, nil
	}
	if len(s.Networks) == 0 {
		i.owners.Store(s.Container.ID, s.Principal)
		return isolator.Plan{}, i.addTenant(s)
	}
	r, err := i.load(s.Container)
	if err != nil {
		return isolator.Plan{}, err
	}
	if r != nil && !r.Connected { // this process or its predecessor was interrupted
		if err := i.remove(ctx, s.Container, r); err != nil {
			return isolator.Plan{}, err
		}
		r = nil
	}
	if r == nil {
		if r, err = i.connectAll(ctx, s); err != nil {
			return isolator.Plan{}, err
		}
	}
	plan := isolator.Plan{
		Namespaces: []isolator.Namespace{{Type: isolator.NetworkNamespace, Path: netns.Path(s.Container)}, {Type: isolator.UTSNamespace}},
		Mounts:     netns.FileMounts(i.folder(s.Container), s),
		Hostname:   r.Hostname,
	}
	for _, c := range r.Connections {
		plan.Networks = append(plan.Networks, isolator.NetworkAddresses{Network: cmp.Or(c.Alias, c.Network), Addresses: c.Addresses})
	}
	return plan, nil
}

// connectAll makes the container's namespace, connections and files.
func (i *Isolator) connectAll(ctx context.Context, s isolator.Spec) (*record, error) {
	name, err := netns.Hostname(s)
	if err != nil {
		return nil, err
	}
	connections, err := i.plan(s.Networks)
	if err != nil {
		return nil, err
	}
	r := &record{Version: recordVersion, Principal: s.Principal, Hostname: name, PluginDirs: i.config.PluginDirs, Connections: connections}
	if err := i.admit(s.Container, r); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(i.folder(s.Container), 0o700); err != nil {
		return nil, netns.Visible(err)
	}
	if err := i.save(s.Container, r); err != nil {
		return nil, netns.Visible(err)
	}
	if err := netns.Share(); err != nil {
		return nil, netns.Visible(fmt.Errorf("prepare %s: %w", netns.Dir, err))
	}
	if err := netns.Make(netns.Path(s.Container)); err != nil {
		return nil, netns.Visible(err)
	}
	if err := netns.TakeSlot(netns.Path(s.Container), s.Container.Instance, s.Principal, i.holders.containersOf(s.Principal)); err != nil {
		return nil, err
	}
	var dns types.DNS
	for n := range r.Connections {
		told, err := i.connect(ctx, s.Container, r, &r.Connections[n])
		if err != nil && ctx.Err() == nil {
			for later := range r.Connections[n:] {
				r.Connections[n+later].Failed = true
			}
			err = errors.Join(err, netns.Visible(i.save(s.Container, r)))
		}
		if err != nil {
			return nil, err
		}
		i.addDNS(&dns, r.Connections[n], told)
	}
	if err := i.writeFiles(s.Container, r, dns); err != nil {
		return nil, netns.Visible(err)
	}
	r.Connected = true
	return r, netns.Visible(i.save(s.Container, r))
}

// Usage returns what containers have received and sent, on all their networks.
func (i *Isolator) Usage(ctx context.Context, r isolator.UsageRequest) (map[string]isolator.Usage, error) {
	return netns.Usage(ctx, r.Containers, netns.Path)
}

// Cleanup disconnects a container from its networks, and removes its namespace and files.
func (i *Isolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	known, err := i.load(r.Container)
	if err != nil {
		return err
	}
	if known != nil {
		i.noteStale(r.Container, known)
	}
	return i.remove(ctx, r.Container, known)
}

// remove removes everything about a container. If a CNI plugin fails, the namespace and the record stay for the next try.
func (i *Isolator) remove(ctx context.Context, c isolator.Container, r *record) error {
	if r != nil {
		if err := i.disconnectAll(ctx, c, r); err != nil {
			return err
		}
	}
	if err := netns.Remove(netns.Path(c)); err != nil {
		return err
	}
	if err := os.RemoveAll(i.folder(c)); err != nil {
		return err
	}
	i.holders.remove(c.ID)
	i.families.remove(c.ID)
	i.stale.Delete(c.ID)
	i.owners.Delete(c.ID)
	_ = os.Remove(filepath.Dir(i.folder(c))) // unless there are other containers
	return nil
}

// disconnectAll disconnects a container from its networks.
func (i *Isolator) disconnectAll(ctx context.Context, c isolator.Container, r *record) error {
	again := i.begin(c)
	if again || !r.Connected {
		if err := i.searching.Do(ctx, r.Principal, searchesAtOnce, func() error { return endLeftovers(ctx, c.ID) }); err != nil {
			return err
		}
	}
	r.PluginDirs = appendMissing(slices.Clone(r.PluginDirs), i.config.PluginDirs)
	var errs []error
	for _, from := range slices.Backward(r.Connections) {
		err := i.disconnect(ctx, c, r, from)
		if err != nil && from.Failed { // perhaps for the same reason, so another try wouldn't help
			i.log.Warn("could not clean up after a failed connection", "container", c.ID, "network", from.Network, "error", err)
			again, err = true, nil
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil || !again && r.Connected {
		return err
	}
	return i.searching.Do(ctx, r.Principal, searchesAtOnce, func() error {
		for _, from := range r.Connections {
			if err := freeLeases(ctx, from.Config); err != nil {
				return err
			}
		}
		if !again {
			return nil
		}
		return removeRules(ctx, c.ID, r.Connections)
	})
}

// searchesAtOnce is how many searches of all processes, addresses or firewall rules run at a time for one principal. The isolator searches them
// for each container that is killed while it's being connected.
const searchesAtOnce = 1

// begin notes in the container's folder that CNI plugins are about to disconnect it, and reports whether they were before.
func (i *Isolator) begin(c isolator.Container) (again bool) {
	const name = "disconnecting"
	f, err := os.OpenFile(filepath.Join(i.folder(c), name), os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		_ = f.Close() // nothing was written
	}
	return errors.Is(err, os.ErrExist) // on a full disk it can't be noted, but the container can be disconnected
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
