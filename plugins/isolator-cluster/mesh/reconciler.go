//go:build linux

package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// reconciler is the goroutine that configures the machine. Each pass reads the current state and changes only what's
// wrong, so the same code sets up a new machine, takes over from an earlier process, and repairs damage.
type reconciler struct {
	mesh     *Mesh
	routes   routes
	tunnel   *tunnel
	finder   addressFinder
	identity identity

	// view is the last view that onView accepted. generation is the value of Mesh.generation when that view was built.
	view       lease.View
	generation int
	peers      []peer
}

func newReconciler(m *Mesh, instance string) *reconciler {
	return &reconciler{
		mesh: m, routes: routesOf(instance), tunnel: newTunnel(Device(instance), m.settings, m.checkInterval),
		finder: addressFinder{host: m.settings.host}, identity: loadIdentity(m.host.DataDir),
	}
}

func (r *reconciler) run(ctx context.Context) {
	r.mesh.enter()
	defer r.tunnel.close()
	r.pass(ctx)
	close(r.mesh.ready)
	check, watch := time.NewTicker(r.mesh.checkInterval), time.NewTicker(r.mesh.checkInterval/10)
	defer check.Stop()
	defer watch.Stop()
	listen := time.NewTicker(r.mesh.checkInterval / 5)
	defer listen.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.mesh.reconcile:
		case <-check.C:
		case <-listen.C:
			if r.tunnel.observe() {
				r.mesh.Report("handshakes", r.tunnel.handshakes.problem(r.peers))
			}
			continue
		case <-watch.C:
			if !r.tunnel.vanished() {
				continue
			}
			r.mesh.log.Warn("the WireGuard device has vanished; creating it again", "device", r.tunnel.name)
		}
		r.pass(ctx)
	}
}

func (r *reconciler) pass(ctx context.Context) {
	m := r.mesh
	address, err := r.finder.find(ctx)
	m.Report("endpoint", err)
	under, err := readUnderlay(address)
	if m.Report("machine", err); err != nil {
		r.introduce(underlay{}, cmp.Or(m.MTU(), m.settings.mtu, ethernetMTU-overhead))
		return
	}
	mtu, err := under.tunnelMTU(m.settings.mtu)
	m.Warn("mtu", err)
	keyErr := r.renewIdentity()
	m.Report("key", keyErr)
	r.introduce(under, mtu)
	if keyErr != nil || r.identity.AgentID == "" {
		m.advance(lease.View{}, keyErr)
		return
	}
	obstacle := r.takeView(under)
	if obstacle == nil && r.view.Network.Range.IsValid() {
		r.connect(ctx, under, mtu)
	}
	m.advance(r.view, obstacle)
}

// renewIdentity generates a WireGuard key if the agent has none for its current ID.
func (r *reconciler) renewIdentity() error {
	r.mesh.mu.Lock()
	agentID := r.mesh.agentID
	r.mesh.mu.Unlock()
	if agentID == "" || agentID == r.identity.AgentID {
		return nil
	}
	id, err := newIdentity(r.mesh.host.DataDir, agentID)
	if err != nil {
		return err
	}
	r.identity, r.generation = id, 0
	return nil
}

// introduce puts the machine's details into the agent's request to the masters. If the machine has no address, only the MTU is set.
func (r *reconciler) introduce(under underlay, mtu int) {
	m := r.mesh
	m.mu.Lock()
	defer m.mu.Unlock()
	m.self.MTU = mtu
	if r.identity.AgentID != "" && under.address.IsValid() {
		m.selfID, m.self.PublicKey = r.identity.AgentID, r.identity.key().PublicKey().String()
		m.self.Endpoint, m.self.Addresses = under.endpoint(m.settings.port), under.otherAddresses()
		m.self.Hostname, _ = os.Hostname()
	}
	m.publish.send()
}

// takeView claims the cluster's address range, and calls onView if the view has changed. An error means that containers
// can't be connected. If a new view has no range, takeView keeps the old view, because containers may still be running.
func (r *reconciler) takeView(under underlay) error {
	view, generation, changed := r.mesh.viewAfter(r.generation, r.identity.AgentID)
	if !changed || !view.Network.Range.IsValid() {
		view, changed = r.view, false
	}
	if !view.Network.Range.IsValid() {
		return nil
	}
	if err := r.claimRange(view.Network.Range, under); err != nil || !changed {
		return err
	}
	err := r.mesh.onView(view)
	if err != nil {
		err = fmt.Errorf("apply the leases: %w", err)
	} else {
		r.view, r.generation = view, generation
	}
	r.mesh.Report("view", err)
	return err
}

// claimRange adds the fallback route, so that packets for the cluster's address range can't leak onto the machine's other networks.
func (r *reconciler) claimRange(addresses netip.Prefix, under underlay) error {
	conflict, hidden := under.overlaps(addresses)
	r.mesh.Warn("wider route", hidden)
	// If a conflicting route appears after the range was claimed, only report it, so that running containers aren't cut off.
	if conflict != nil && !r.routes.claimed(under.routes, addresses) {
		r.mesh.Report("range", conflict)
		return conflict
	}
	err := r.routes.claim(under.routes, addresses)
	r.mesh.Report("range", errors.Join(conflict, err))
	return err
}

// connect sets up the tunnel, or removes it if all peers are on this machine. Containers on one machine don't need a tunnel.
func (r *reconciler) connect(ctx context.Context, under underlay, mtu int) {
	peers := remotePeers(r.view, under)
	r.peers = peers
	var err error
	if len(peers) == 0 {
		err = r.tunnel.remove()
	} else if err = r.tunnel.ensure(ctx, mtu); err == nil {
		err = errors.Join(r.tunnel.configure(r.identity, peers), routeInto(r.tunnel.link, under.routes, r.view.Network.Range))
	}
	if ctx.Err() == nil {
		r.mesh.Report("tunnel", err)
		r.mesh.Report("handshakes", r.tunnel.handshakes.problem(peers))
	}
}

// Remove deletes an agent's WireGuard device and routes from the machine. Deleting the device also ends wireguard-go.
// Call Remove only while the agent's plugin isn't running. It succeeds if there is nothing to delete.
func Remove(instance string) error {
	all, err := listRoutes()
	return errors.Join(err, deleteLink(Device(instance)), routesOf(instance).release(all))
}
