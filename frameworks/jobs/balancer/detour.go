package balancer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	// directTimeout limits a direct dial to an agent when a tunnel is available. It's short because firewalls may silently drop packets.
	directTimeout = 2 * time.Second
	// detourTime is how long to keep using the tunnel through the master before dialing an instance's agent directly again.
	detourTime = time.Minute
	// lingerTime is how long the tunnel to a removed target stays open, so that requests in flight can finish.
	lingerTime = 5 * time.Minute
)

// Option configures a balancer.
type Option func(*balancer)

// Tunnel opens a local address that forwards to an instance's port, until ctx ends.
type Tunnel func(ctx context.Context, instance, port string) (address string, err error)

// Through makes the balancer fall back to a tunnel when it can't reach an instance's agent directly.
func Through(tunnel Tunnel) Option {
	return func(b *balancer) {
		b.detours = &detours{tunnel: tunnel}
		b.transport.DialContext = b.detours.dial
	}
}

// detours holds a fallback route to each target. A nil *detours is valid, and has no routes.
type detours struct {
	tunnel Tunnel

	mu        sync.Mutex
	byAddress map[string]*detour
}

type place struct {
	instance, port string
	// private is set if only the tunnel leads to the port. Outside the cluster, its address may be that of another machine.
	private bool
}

type detour struct {
	place
	// since is the last time that a direct dial failed and fell back to the tunnel. It's guarded by detours.mu.
	since time.Time

	mu sync.Mutex
	// address and closeTunnel are set while the tunnel is open.
	address     string
	closeTunnel func()
}

// use sets the targets, which are keyed by address. A target that hasn't changed keeps its tunnel.
func (ds *detours) use(targets map[string]place) {
	if ds == nil {
		return
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	next := map[string]*detour{}
	for address, p := range targets {
		next[address] = &detour{place: p}
	}
	for address, d := range ds.byAddress {
		if targets[address] == d.place {
			next[address] = d
		} else {
			time.AfterFunc(lingerTime, d.close)
		}
	}
	ds.byAddress = next
}

func (ds *detours) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ds.mu.Lock()
	d := ds.byAddress[address]
	lately := d != nil && time.Since(d.since) < detourTime
	ds.mu.Unlock()
	if d != nil && d.private {
		return d.dial(ctx, ds.tunnel)
	}
	if lately {
		if conn, err := d.dial(ctx, ds.tunnel); err == nil {
			return conn, nil
		}
	}
	conn, direct := (&net.Dialer{Timeout: directTimeout}).DialContext(ctx, network, address)
	if direct == nil || d == nil {
		return conn, direct
	}
	conn, err := d.dial(ctx, ds.tunnel)
	if err != nil && isTimeout(direct) { // the tunnel failed (it may be forbidden); the agent may just be slow, so dial it for longer
		if conn, direct = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address); direct == nil {
			return conn, nil
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("through the master: %w", err), direct)
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d.since = time.Now()
	return conn, nil
}

func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

// dial connects through the tunnel. If the tunnel is closed or broken, dial opens it first.
func (d *detour) dial(ctx context.Context, tunnel Tunnel) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	dialer := net.Dialer{Timeout: dialTimeout}
	if d.address != "" {
		if conn, err := dialer.DialContext(ctx, "tcp", d.address); err == nil || ctx.Err() != nil {
			return conn, err
		}
		d.closeTunnel()
	}
	lifetime, end := context.WithCancel(context.WithoutCancel(ctx)) // the tunnel outlives the request that it was made for
	giveUp := time.AfterFunc(dialTimeout, end)
	address, err := tunnel(lifetime, d.instance, d.port)
	giveUp.Stop()
	d.address, d.closeTunnel = address, end
	if err != nil {
		end()
		return nil, err
	}
	return dialer.DialContext(ctx, "tcp", address)
}

func (d *detour) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.address != "" {
		d.closeTunnel()
	}
}
