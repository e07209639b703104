//go:build linux

package filter

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// checkInterval is how often the Filter polls for changes that the kernel doesn't announce, and how often it retries after an error.
	checkInterval = 5 * time.Second
	// repairPause is the shortest time between two checks, in case another program keeps changing the firewall.
	repairPause = 100 * time.Millisecond
)

func subscribe() (*netlink.Conn, error) {
	events, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return nil, fmt.Errorf("watch nftables: %w", err)
	}
	_ = events.SetReadBuffer(bufferSize) // on error, events may be lost, but check still detects a missing table
	return events, nil
}

// repairs connects the goroutine that reads the kernel's announcements to the goroutine that checks the rules.
type repairs struct {
	wake    chan struct{}
	damaged atomic.Bool
}

func (r *repairs) request() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (f *Filter) startRepairs(ctx context.Context, events *netlink.Conn) {
	r := &repairs{wake: make(chan struct{}, 1)}
	f.background(func() { f.watch(ctx, events, r) })
	f.background(func() {
		for ctx.Err() == nil {
			f.check(ctx, r.damaged.Swap(false))
			time.Sleep(repairPause)
			select {
			case <-ctx.Done():
			case <-r.wake:
			case <-time.After(checkInterval):
			}
		}
	})
}

// watch requests a check when another program changes our tables. It also requests a check when any chain is added or
// changed, because that chain might drop our packets.
func (f *Filter) watch(ctx context.Context, events *netlink.Conn, r *repairs) {
	const newChain = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWCHAIN
	name := []byte(TableName(f.config.Instance) + "\x00")
	for ctx.Err() == nil {
		messages, err := events.Receive()
		if err != nil { // events were lost, so the rules may have changed
			r.request()
			time.Sleep(repairPause)
		}
		for _, m := range messages {
			// In every message about a table or its contents, the table's name comes right after two headers.
			const nameOffset = 8
			switch {
			case m.Header.PID != f.table.sender.Load() && len(m.Data) > nameOffset && bytes.HasPrefix(m.Data[nameOffset:], name):
				r.damaged.Store(true)
				r.request()
			case m.Header.Type == newChain:
				r.request()
			}
		}
	}
}

func (f *Filter) check(ctx context.Context, damaged bool) {
	var problems []string
	inUse, err := f.repair(damaged)
	if err != nil {
		problems = append(problems, err.Error())
	}
	if inUse {
		problems = append(problems, f.checkFirewalls(ctx)...)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, problem := range problems {
		if !slices.Contains(f.problems, problem) {
			f.config.Log.Warn("the network cluster may not work", "problem", problem)
		}
	}
	f.problems = problems
}

// checkFirewalls makes sure that iptables lets the containers' packets through, and returns the problems with other firewalls.
func (f *Filter) checkFirewalls(ctx context.Context) (problems []string) {
	if err := keepPassage(f.config.Instance); err != nil {
		problems = append(problems, fmt.Sprintf("let the containers' packets through iptables: %v", err))
	}
	blockages, err := FindBlockages(ctx, f.needs())
	if err != nil { // for example, while a firewall reloads
		f.config.Log.Debug("could not read the machine's firewalls", "error", err)
	}
	for _, b := range blockages {
		problems = append(problems, b.Problem+": run "+b.Command)
	}
	return problems
}

func (f *Filter) needs() Needs {
	f.mu.Lock()
	view := f.leases.view
	f.mu.Unlock()
	n := Needs{Address: view.Own.Endpoint.Addr().Unmap(), Range: view.Network.Range, Services: f.config.Services}
	for _, peer := range view.Peers {
		if address := peer.Endpoint.Addr().Unmap(); address.Is4() && address != n.Address {
			n.peers, n.UDP = append(n.peers, address), []uint16{view.Own.Endpoint.Port()}
		}
	}
	slices.SortFunc(n.peers, netip.Addr.Compare)
	return n
}

// repair writes the table again if necessary, and reports whether the Filter has a table.
func (f *Filter) repair(damaged bool) (bool, error) {
	uplinks, ours, err := listDevices()
	if err != nil {
		return false, err
	}
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.written != nil && (damaged || f.table.isMissing()) {
		f.config.Log.Warn("another program changed the nftables table; restoring it", "table", f.table.ipv4.Name)
		f.written = nil
	}
	if f.written != nil && (f.written.layout.exitsChanged() || !slices.Equal(f.written.layout.uplinks, uplinks)) {
		f.written = nil
	}
	if f.written != nil {
		return true, f.written.layout.startForwarding(ours)
	}
	err = f.write()
	return f.written != nil, err
}

// isMissing reports whether the table has been deleted from the kernel. Call it only after a transaction has succeeded.
func (t *table) isMissing() bool {
	tables, err := t.conn.ListTablesOfFamily(nftables.TableFamilyIPv4)
	return err == nil && !slices.ContainsFunc(tables, func(other *nftables.Table) bool { return other.Name == t.ipv4.Name })
}

// Problems returns a message for each problem that keeps the rules from working. The messages say what to do about it.
func (f *Filter) Problems() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.problems)
}
