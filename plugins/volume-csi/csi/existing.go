//go:build linux

package csi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// A driver lists the volumes of all tenants and machines, and doesn't say who made them. So a provider offers only those that the operator
// has assigned to it. A provider's ID is unique in the cluster, so agents that share a configuration never offer the same volume.

var providerID = regexp.MustCompile(`^[0-9a-f]{32}$`)

func checkExisting(driver string, s Settings) error {
	if s.OfferExisting {
		return sdk.ConfigError(errors.New(`offer_existing is no longer supported, because it also offered the volumes of other tenants; `+
			`list the volumes instead: existing_volumes = { "VOLUME_ID" = "PROVIDER_ID" } ('mezzo providers' shows the providers' IDs)`), "driver", driver, "offer_existing")
	}
	for id, provider := range s.ExistingVolumes {
		if !providerID.MatchString(provider) {
			return sdk.ConfigError(fmt.Errorf("%q is not the ID of a resource provider; 'mezzo providers' shows the IDs", provider), "driver", driver, "existing_volumes", id)
		}
	}
	return nil
}

// existing returns the existing volumes that a provider may offer.
func (v *Volumes) existing(ctx context.Context, d *driver, provider string) (found []volume.Disk, _ error) {
	wanted, err := v.assigned(d, provider)
	if err != nil {
		return nil, err
	}
	for more, token := len(wanted) > 0, ""; more; more = token != "" {
		page, err := d.controller.ListVolumes(ctx, &csi.ListVolumesRequest{StartingToken: token})
		if err != nil {
			return nil, d.explain("list its volumes", err)
		}
		for _, e := range page.GetEntries() {
			if wanted[e.GetVolume().GetVolumeId()] != "" {
				found = append(found, d.diskOf(e.GetVolume()))
			}
		}
		token = page.GetNextToken()
	}
	return found, nil
}

// assigned returns a provider's entries in existing_volumes, without the volumes that are known to have an owner. The operator may have
// listed one by mistake, or the driver may have reused an ID.
func (v *Volumes) assigned(d *driver, provider string) (map[string]string, error) {
	wanted := maps.Clone(d.settings.ExistingVolumes)
	maps.DeleteFunc(wanted, func(_, assignee string) bool { return assignee != provider })
	if len(wanted) == 0 {
		return wanted, nil
	}
	for id := range wanted {
		_, created, err := v.created.Load(d.name, fileName(id))
		if err != nil {
			return nil, err
		}
		if created {
			delete(wanted, id)
			v.logger.Warn("volume not offered; it was created for a framework", "driver", d.name, "volume", id, "record", filepath.Join(v.created.Dir, d.name, fileName(id)))
		}
	}
	mounts, err := fs.Glob(os.DirFS(v.records.Dir), "*/*")
	if err != nil {
		return nil, err
	}
	for _, file := range mounts {
		r, _, err := v.records.Load(path.Split(file))
		if err != nil {
			return nil, err
		}
		if r.Driver != d.name || wanted[r.ID] == "" {
			continue
		}
		if delete(wanted, r.ID); !r.Disk { // a disk is mounted once a framework has taken it over
			v.logger.Warn("volume not offered; a task uses it", "driver", d.name, "volume", r.ID)
		}
	}
	return wanted, nil
}

// checkNotDisk returns an error if a task names a volume that belongs to a resource provider. The task would share it with whoever gets the disk.
func (v *Volumes) checkNotDisk(d *driver, id string) error {
	_, created, err := v.created.Load(d.name, fileName(id))
	if created || d.settings.ExistingVolumes[id] != "" {
		return sdk.Errorf(sdk.FailedPrecondition, "the volume is a resource provider's disk, so tasks can use it only through a persistent volume")
	}
	return err
}

// fileName returns a safe file name for a volume's ID, which can contain anything.
func fileName(id string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(id))) }
