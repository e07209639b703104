//go:build linux

package cni

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/containernetworking/cni/libcni"

	"github.com/mezzo-cluster/mezzo/plugins/internal/flow"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// staleMappings are the port mappings of a container that is waiting to be disconnected. The agent offers the ports again after a few seconds,
// even if the container is still waiting. Until the mappings are gone, they capture traffic meant for the ports' next owner.
type staleMappings struct {
	container isolator.Container
	record    record
	ports     resource.Ranges
	unmapped  bool // only its flows are left; Isolator.deleting guards it
}

// noteStale notes the port mappings in a loaded record, if it has any.
func (i *Isolator) noteStale(c isolator.Container, r *record) {
	var ports resource.Ranges
	for _, from := range r.Connections {
		ports = append(ports, from.hostPorts()...)
	}
	if len(ports) > 0 {
		i.stale.Store(c.ID, &staleMappings{container: c, record: *r, ports: union(ports)})
	}
}

// isStale reports whether an ended container may still have port mappings, or flows that they have redirected.
func (i *Isolator) isStale(c isolator.Container) bool {
	_, stale := i.stale.Load(c.ID)
	return stale
}

// hostPorts returns the machine's ports that a connection in a loaded record maps.
func (c connection) hostPorts() (ports resource.Ranges) {
	mappings, _ := c.Capabilities[portsCapability].([]any)
	for _, m := range mappings {
		fields, _ := m.(map[string]any)
		port, _ := fields["hostPort"].(float64)
		ports = append(ports, resource.Range{Begin: uint64(port), End: uint64(port)})
	}
	return ports
}

// freePorts removes stale mappings of the ports that a container is about to get, and then their flows. The work runs as that
// container's principal, so it doesn't wait for the previous owner's other containers.
func (i *Isolator) freePorts(ctx context.Context, principal string, r resource.Resources) {
	ports := union(portsIn(r))
	if len(ports) == 0 {
		return
	}
	var unmapped []string
	var flows []flow.Set
	for _, value := range i.stale.Range {
		old := value.(*staleMappings)
		if !old.ports.Overlaps(ports) {
			continue
		}
		err := i.runner.inSlot(ctx, queue{principal: principal}, func() error {
			return i.deleting.Do(ctx, old.container.ID, 1, func() error { return i.unmap(ctx, old, principal) })
		})
		if err == nil {
			unmapped = append(unmapped, old.container.ID)
		} else if ctx.Err() == nil {
			i.log.Warn("could not remove the port mappings of an ended container", "container", old.container.ID, "error", err)
		}
		for _, from := range old.record.Connections { // even after an error, some mappings may be gone
			flows = append(flows, i.flowsOf(old.container, from)...)
		}
	}
	if i.endFlows(ctx, principal, flows) != nil {
		return
	}
	for _, id := range unmapped { // not earlier, or the next owners of their other ports wouldn't wait
		i.stale.Delete(id)
	}
}

// unmap runs only the CNI plugin portmap with DEL. Other plugins can't safely run twice, because the address may have a new owner by then.
func (i *Isolator) unmap(ctx context.Context, old *staleMappings, principal string) error {
	if old.unmapped || !i.isStale(old.container) {
		return nil // it was removed in the meantime
	}
	r := &old.record
	for _, from := range r.Connections {
		list, err := libcni.NetworkConfFromBytes(from.Config)
		if err != nil {
			return err
		}
		list.Plugins = slices.DeleteFunc(list.Plugins, func(p *libcni.PluginConfig) bool { return p.Network.Type != "portmap" })
		_, args := i.cniFor(old.container, r, from)
		// DEL removes the cached result, which the other plugins still need. So this call gets a cache that doesn't exist.
		lib := libcni.NewCNIConfigWithCacheDir(r.PluginDirs, filepath.Join(i.folder(old.container), "no-cache"), &session{i.runner, principal, old.container.ID, ""})
		if err := lib.DelNetworkList(ctx, list, args); err != nil {
			return err
		}
	}
	old.unmapped = true
	return nil
}
