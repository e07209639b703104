//go:build linux

package filter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"sync"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// Config configures a Filter.
type Config struct {
	// Instance is the agent's instance name.
	Instance string
	// TaskCgroup is the cgroup below which all tasks run: the root of isolator-cgroups, such as "mezzo".
	TaskCgroup string
	// Blocked are the ranges of IPv4 addresses that containers can't reach.
	Blocked []netip.Prefix
	// Services are the ports of the machine's daemons. The Filter reports a problem if another firewall keeps containers from these ports.
	Services []uint16
	Log      *slog.Logger

	// onThread prepares the thread of each background goroutine. Tests use it to simulate several machines.
	onThread func()
	// editChains changes the rules before they're written. Tests use it to simulate a kernel that lacks an expression.
	editChains func([]chain)
}

// Filter keeps an agent's table in line with the leases and the containers. It's safe for concurrent use.
type Filter struct {
	config  Config
	stop    context.CancelFunc
	stopped <-chan struct{}
	workers sync.WaitGroup
	sweeper sweeper

	mu         sync.Mutex
	leases     *leases
	containers map[netip.Addr]*member
	version    int // counts the changes of leases and containers
	problems   []string

	// writing is held during a transaction. The next holder writes the changes of all waiting callers in one batch.
	writing sync.Mutex
	table   *table
	written *snapshot // nil if the table must be replaced
}

// snapshot is the state of the table in the kernel.
type snapshot struct {
	version    int
	layout     layout
	leases     *leases
	containers contents
}

// Open replaces the agent's nftables table with one for the given view and containers, and repairs it as needed until Close.
// If the view has no address range yet, the table from the plugin's last run stays in place until SetView supplies a range.
func Open(config Config, view lease.View, recovered []Container) (*Filter, error) {
	if config.Log == nil {
		config.Log = slog.Default()
	}
	ctx, stop := context.WithCancel(context.Background())
	f := &Filter{
		config: config, stop: stop, stopped: ctx.Done(),
		leases: &leases{}, containers: map[netip.Addr]*member{}, table: newTable(config.Instance),
	}
	for _, c := range recovered {
		f.containers[c.Address] = &member{Container: c}
	}
	events, err := subscribe()
	if err != nil {
		stop()
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = events.Close() }) // the connection was only used for reading
	if err := f.SetView(view); err != nil {
		f.Close()
		return nil, err
	}
	f.startRepairs(ctx, events)
	return f, nil
}

// Close stops the repairs. The table stays, so the containers keep their connections and their isolation.
func (f *Filter) Close() {
	f.stop()
	f.workers.Wait()
	f.writing.Lock()
	defer f.writing.Unlock()
	f.table.close()
}

// Destroy undoes all changes that an agent's Filter made to the machine. Call it after Close, when the agent has no containers.
func Destroy(instance string) error {
	t := newTable(instance)
	defer t.close()
	if err := stopForwarding(instance); err != nil { // do this first, or the machine would forward other machines' packets unfiltered
		return err
	}
	return errors.Join(t.remove(), removePassage(instance))
}

// SetView applies a newer view, unless it has no address range. After an error, the Filter keeps trying in the background.
func (f *Filter) SetView(view lease.View) error {
	if !view.Network.Range.Addr().Is4() {
		return nil
	}
	var older, newer *leases
	err := f.change(func() {
		older, newer = f.leases, f.leases.next(view)
		f.leases = newer
	})
	if older.loses(newer) { // an address block was released or reassigned; its next owner must not inherit the old connections
		f.endFlows(flowsOfLostBlocks(older, newer))
	}
	return err
}

// Add lets a container use the network. Its veth must exist, and SetView must already have supplied the block that holds its address.
func (f *Filter) Add(c Container) error {
	f.mu.Lock()
	known := c.Address.Is4() && f.leases.groupOf(c.Address) != "" && f.leases.isInItsZone(c)
	f.mu.Unlock()
	if !known {
		return fmt.Errorf("the address %s is in none of the leased blocks", c.Address)
	}
	m := &member{Container: c, starting: len(c.Labels.FrontDoor) > 0}
	err := f.admit(m)
	if err == nil {
		err = StartForwarding(VethName(f.config.Instance, c.Address))
	}
	if err == nil && len(c.Forwards)+len(c.Labels.FrontDoor) > 0 {
		err = allowLoopbackClients(VethName(f.config.Instance, c.Address))
	}
	if err != nil {
		_ = f.change(func() { delete(f.containers, c.Address) }) // on error, the periodic repair retries
		return err
	}
	f.endFlows(flowsBefore(c))
	if len(c.Labels.FrontDoor) > 0 {
		f.background(func() { f.awaitDoor(m) })
	}
	return nil
}

// Remove disconnects a container, and ends its incoming flows. It's idempotent.
func (f *Filter) Remove(address netip.Addr) error {
	var removed *member
	err := f.change(func() {
		removed = f.containers[address]
		delete(f.containers, address)
	})
	f.endFlows(flowsTo(address, removed))
	return err
}

// change calls modify to change the leases or the containers, and returns once the change has been written to the kernel.
func (f *Filter) change(modify func()) error {
	f.mu.Lock()
	modify()
	f.version++
	version := f.version
	f.mu.Unlock()

	f.writing.Lock()
	defer f.writing.Unlock()
	if f.written != nil && f.written.version >= version {
		return nil
	}
	return f.write()
}

// write brings the table up to date. The caller holds f.writing.
func (f *Filter) write() error {
	f.mu.Lock()
	next, containers := &snapshot{version: f.version, leases: f.leases}, maps.Clone(f.containers)
	f.mu.Unlock()
	if !next.leases.view.Network.Range.IsValid() {
		return nil
	}
	next.containers = containerContents(f.config.Instance, next.leases, containers)
	last := f.written
	f.written = nil
	if err := f.advance(last, next); err != nil {
		return err
	}
	f.written = next
	return nil
}

// advance changes the table from the last snapshot to the next, and fills in next.layout.
func (f *Filter) advance(last, next *snapshot) error {
	if last != nil && last.leases.sameLayout(next.leases) {
		next.layout = last.layout
		removed, added := last.containers.without(next.containers), next.containers.without(last.containers)
		if last.leases != next.leases {
			maps.Copy(removed, last.leases.contents.without(next.leases.contents))
			maps.Copy(added, next.leases.contents.without(last.leases.contents))
		}
		if f.table.update(removed, added) == nil {
			return nil
		}
		// The update failed, so another program must have changed the table. Replace the whole table.
	}
	var err error
	if next.layout, err = f.newLayout(next.leases); err != nil {
		return err
	}
	var ours []string
	if next.layout.uplinks, ours, err = listDevices(); err != nil {
		return err
	}
	if err := f.replaceTable(next); err != nil {
		return err
	}
	return next.layout.startForwarding(ours)
}

func (f *Filter) background(work func()) {
	f.workers.Go(func() {
		if f.config.onThread != nil {
			f.config.onThread()
		}
		work()
	})
}
