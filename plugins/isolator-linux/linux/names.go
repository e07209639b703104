//go:build linux

package linux

import (
	"context"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Recover implements isolator.Cleaner. It also makes sure that running containers still have a DNS forwarder.
func (i *Isolator) Recover(ctx context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	i.names.Resume()
	return i.Runtime.Recover(ctx, r)
}

// UpdateDocuments implements document.Reader. It makes the containers' resolvers follow the masters.
func (i *Isolator) UpdateDocuments(ctx context.Context, u document.Update) error {
	i.names.UpdateDocuments(ctx, u)
	return nil
}

// launchWithNames creates a container. If the container's scheduler asked for it, the container also gets a resolver for job names.
func (i *Isolator) launchWithNames(ctx context.Context, r isolator.LaunchRequest) (int, error) {
	record, err := i.names.Prepare(&r)
	if err != nil {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "write the container's resolv.conf: %w", err)
	}
	pid, err := i.Runtime.Launch(ctx, r)
	// A new network namespace has no connectivity, so a resolver would be useless there.
	if err != nil || record == nil || slices.Contains(r.Plan.Namespaces, isolator.Namespace{Type: isolator.NetworkNamespace}) {
		return pid, err
	}
	c, err := i.Find(r.Spec.Container.ID)
	if err != nil {
		return 0, err
	}
	record.Pid, record.Start = c.Pid, c.Start
	for c.JoinedNetwork == "" && c.Parent != nil {
		c = c.Parent
	}
	if record.Network = c.JoinedNetwork; record.Network == "" {
		record.Network = fmt.Sprintf("/proc/%d/ns/net", c.Pid)
	} else {
		record.Trust(ctx)
	}
	i.names.Serve(ctx, r.Spec.Container.ID, record)
	return pid, nil
}
