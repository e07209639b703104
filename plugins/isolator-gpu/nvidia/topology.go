//go:build linux && cgo

package nvidia

import (
	"errors"
	"fmt"
	"strings"

	"github.com/NVIDIA/go-gpuallocator/gpuallocator"
	"github.com/NVIDIA/go-nvlib/pkg/nvlib/device"
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-gpu/gpu"
)

// topologyFunctions are the functions that old versions of NVML lack. Calling a missing one would crash the process.
var topologyFunctions = []string{"nvmlDeviceGetTopologyCommonAncestor", "nvmlDeviceGetNvLinkState", "nvmlDeviceGetNvLinkRemotePciInfo_v2"}

// nvlinkWeight is so large that a single NVLink outweighs the PCIe scores of all pairs among 16 GPUs.
const nvlinkWeight = 1000

// Topology implements gpu.Driver. NVLinks to an NVSwitch don't count, because they connect all GPUs equally well.
func (d *Driver) Topology(uuids []string) (gpu.Topology, error) {
	if len(uuids) < 2 {
		return nil, nil
	}
	for _, name := range topologyFunctions {
		if err := d.nvml.Extensions().LookupSymbol(name); err != nil {
			return nil, fmt.Errorf("the driver has no %s: %w", name, errors.ErrUnsupported)
		}
	}
	for _, uuid := range uuids {
		if strings.HasPrefix(uuid, "MIG-") {
			return nil, fmt.Errorf("%s is a MIG device, which has no links: %w", uuid, errors.ErrUnsupported)
		}
	}
	own := deviceFilter{device.New(d.nvml), uuids}
	linked, err := gpuallocator.NewDevices(gpuallocator.WithNvmlLib(d.nvml), gpuallocator.WithDeviceLib(own))
	if err != nil {
		if strings.HasSuffix(err.Error(), nvml.ERROR_NOT_SUPPORTED.Error()) { // the library doesn't wrap the error, so match its text
			err = errors.ErrUnsupported
		}
		return nil, fmt.Errorf("ask for the links between GPUs: %w", err)
	}
	t := gpu.Topology{}
	for _, from := range linked {
		t[from.UUID] = map[string]int{}
		for _, links := range from.Links {
			for _, link := range links {
				// The library doesn't export its link types, but their numbers grow with closeness: first PCIe paths, then NVLink counts.
				closeness := int(link.Type) //nolint:gosec // there are only 24 link types
				if strings.Contains(link.Type.String(), "NVLINK") {
					closeness *= nvlinkWeight
				}
				t[from.UUID][link.GPU.UUID] += closeness
			}
		}
	}
	return t, nil
}

// deviceFilter hides all but the agent's GPUs from go-gpuallocator, which would fail if any other GPU on the machine is broken.
type deviceFilter struct {
	device.Interface

	uuids []string
}

// GetDevices returns the GPUs.
func (f deviceFilter) GetDevices() ([]device.Device, error) {
	var all []device.Device
	for _, uuid := range f.uuids {
		one, err := f.NewDeviceByUUID(uuid)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}
