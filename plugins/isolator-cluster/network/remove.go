//go:build linux

package network

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/mesh"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Remove undoes all changes that the plugin with this dataDir has made to the machine. The plugin must not be running.
// Containers that are still running lose their network.
func Remove(dataDir string) error {
	s := store{dataDir}
	instances, err := s.instances()
	if err != nil {
		return err
	}
	for _, instance := range instances {
		if err := removeInstance(s, instance); err != nil {
			return err
		}
	}
	return os.RemoveAll(filepath.Join(dataDir, releasedFolder))
}

// removeInstance removes one agent's network. It removes the filter last, so that no container is ever unprotected.
func removeInstance(s store, instance string) error {
	containers, err := s.containers(instance)
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range containers {
		if r, _ := s.load(c); r != nil { // if the container has no saved state, removing its namespace below deletes the veth
			errs = append(errs, vethOf(c, r.Address).remove())
		}
		errs = append(errs, netns.Remove(namespacePath(c)))
	}
	if err := errors.Join(append(errs, mesh.Remove(instance))...); err != nil {
		return err
	}
	if err := filter.Destroy(instance); err != nil {
		return err
	}
	return s.remove(isolator.Container{Instance: instance})
}
