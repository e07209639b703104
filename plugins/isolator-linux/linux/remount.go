//go:build linux

package linux

import (
	"cmp"
	"context"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/plugins/internal/remount"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ChangeMount implements isolator.Mounter. It mounts or unmounts the volume itself, because mezzo-init may lack the privileges.
func (i *Isolator) ChangeMount(_ context.Context, r isolator.ChangeMountRequest) error {
	c, err := i.Find(r.Container.ID)
	if err != nil {
		return err
	}
	s := i.system
	s.mu.Lock()
	changes := cmp.Or(s.mounted[c.ID], &remount.Changes{})
	s.mounted[c.ID] = changes
	s.mu.Unlock()
	sandbox := remount.Sandbox{Path: c.Heritage.Sandbox, Inside: c.Heritage.Inside}
	if r.FirstID != 0 {
		if sandbox.Mapping, err = s.mapping(r.FirstID); err != nil {
			return initclient.Final(err)
		}
	}
	if sandbox.Mounts, err = openNamespace(c, isolator.MountNamespace); err != nil {
		return initclient.Final(err)
	}
	defer sandbox.Mounts.Close() //nolint:errcheck // the file is only a namespace handle, so a Close error is harmless
	return initclient.Final(changes.Make(sandbox, r))
}
