//go:build linux

package cgroups

import (
	"errors"
	"os"
	"path"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// group names a container's cgroups: root/instance/account/id in the hierarchy that counts memory, and root/instance/id in the others.
// Containers without a tenant, and those of earlier releases, have no account. Without an ID, it names the account's own cgroup.
type group struct{ root, instance, account, id string }

func (g group) path() string   { return path.Join(g.root, g.instance, g.id) }
func (g group) nested() string { return path.Join(g.root, g.instance, g.account, g.id) }
func (g group) parent() string { return path.Join(g.root, g.instance) }

// newGroup returns the name of a container's cgroups. It rejects IDs that would point elsewhere.
func newGroup(root string, c isolator.Container) (group, error) {
	for _, name := range []string{c.ID, c.Instance} {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") || isAccount(name) {
			return group{}, sdk.Errorf(sdk.InvalidArgument, "%q can't be the name of a cgroup", name)
		}
	}
	return group{root: root, instance: c.Instance, id: c.ID}, nil
}

// makeFolder creates a cgroup and its parents, unless it exists.
func makeFolder(name string) error {
	if err := cgroupdir.Make(name); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}
