package launcher

import (
	"context"
	"errors"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// findView restricts a container's downloads to the network and the host files that the container itself can reach.
func (l *Launcher) findView(ctx context.Context, c *container, plan *merged) error {
	if !l.config.IsolateFetching || len(c.spec.URIs) == 0 {
		return nil
	}
	plan.view.Hidden, plan.view.OwnFolders = plan.hiddenFolders(l.config.Privileges, c.spec.Sandbox), plan.hidesAny()
	if !slices.ContainsFunc(c.spec.URIs, func(u containerizer.URI) bool { return fetcher.IsRemote(u.Value) }) {
		return nil
	}
	if len(c.spec.Networks) > 0 {
		return l.connectEarly(ctx, c, plan)
	}
	for above := c.parent; above != nil; above = above.parent {
		if r := above.recorded(); r.JoinedNetwork != "" || len(r.Networks) > 0 && above.parent == nil {
			return plan.downloadIn(r.JoinedNetwork, r.Networks, r.Heritage.NetworkFiles)
		}
	}
	return nil
}

// connectEarly sets up the container's network before its downloads. It calls only the isolators with CanConnectEarly.
// The other isolators need the container's image and volumes, and a volume can be a file that isn't downloaded yet.
func (l *Launcher) connectEarly(ctx context.Context, c *container, plan *merged) error {
	c.beginIsolating()
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	early := newMerged()
	for _, i := range l.isolators {
		if err := i.await(ctx); err != nil {
			return err
		}
		if able, ok := i.Isolator.(containerizer.Able); !ok || !able.Can(isolator.CanConnectEarly) {
			continue
		}
		spec := early.isolatorSpec(c, c.forIsolator(l.config.Instance, i))
		spec.Early = true
		part, err := i.prepare(ctx, c, spec)
		if err != nil {
			return i.named(err)
		}
		if err := early.add(i.Name, part); err != nil {
			return err
		}
	}
	return plan.downloadIn(early.joinedNetwork(), early.Networks, early.Mounts)
}

// downloadIn makes the downloads run in the given network namespace. If one of the mounts is /etc/resolv.conf, they use that file.
func (m *merged) downloadIn(namespace string, networks []isolator.NetworkAddresses, mounts []isolator.Mount) error {
	if m.view.Network = namespace; namespace == "" {
		return errors.New("the agent has fetcher_isolation, but none of its isolators connects this task's network before its downloads: " +
			"check the network's name, add or upgrade its isolator, or put the files into an image")
	}
	for _, n := range networks {
		m.viewName += n.Network + " "
	}
	for _, mount := range mounts {
		if mount.Destination == "/etc/resolv.conf" {
			m.view.Resolver = mount.Source
		}
	}
	return nil
}
