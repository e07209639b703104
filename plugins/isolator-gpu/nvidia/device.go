//go:build linux && cgo

package nvidia

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// node is a device file that tasks can't do without. The kernel doesn't make these. NVIDIA's libraries do when they first need them,
// which they can't in a container.
type node struct {
	path     string
	module   string // its name in /proc/devices, if its major number changes when the module is loaded again
	modprobe string // the arguments with which nvidia-modprobe makes it
}

// Shared implements gpu.Driver.
func (d *Driver) Shared() ([]isolator.Device, error) {
	return d.devices([]node{{"/dev/nvidiactl", "", "-c 255"}, {"/dev/nvidia-uvm", "nvidia-uvm", "-u -c 0"}}, "/dev/nvidia-uvm-tools", "/dev/nvidia-modeset")
}

// Devices implements gpu.Driver.
func (d *Driver) Devices(uuid string) ([]isolator.Device, error) {
	device, err := d.handle(uuid)
	if err != nil {
		return nil, err
	}
	nodes, err := nodesOf(device)
	if err == nil {
		_, err = d.Shared()
	}
	if err != nil {
		return nil, err
	}
	return d.devices(nodes, d.drm[uuid]...)
}

// nodesOf returns the device file of a GPU. A MIG device has that one too, and one each for its GPU instance and its compute instance.
func nodesOf(device nvml.Device) ([]node, error) {
	whole := device
	part, ret := device.IsMigDeviceHandle()
	if part = part && ret == nvml.SUCCESS; part {
		if whole, ret = device.GetDeviceHandleFromMigDeviceHandle(); ret != nvml.SUCCESS {
			return nil, ret
		}
	}
	minor, ret := whole.GetMinorNumber()
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	nodes := []node{{fmt.Sprint("/dev/nvidia", minor), "", fmt.Sprint("-c ", minor)}}
	if !part {
		return nodes, nil
	}
	gi, ret := device.GetGpuInstanceId()
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	ci, ret := device.GetComputeInstanceId()
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	instance := fmt.Sprintf("/proc/driver/nvidia/capabilities/gpu%d/mig/gi%d", minor, gi)
	for _, file := range []string{instance + "/access", fmt.Sprintf("%s/ci%d/access", instance, ci)} {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("look for its device files: %w", err)
		}
		_, after, _ := strings.Cut(string(text), "DeviceFileMinor:")
		if _, err := fmt.Sscan(after, &minor); err != nil {
			return nil, fmt.Errorf("read DeviceFileMinor in %s: %w", file, err)
		}
		nodes = append(nodes, node{fmt.Sprint("/dev/nvidia-caps/nvidia-cap", minor), "nvidia-caps", "-f " + file})
	}
	return nodes, nil
}

// devices describes the needed files, and the optional ones that exist. It has needed ones made if they're missing or outdated.
func (d *Driver) devices(needed []node, optional ...string) (out []isolator.Device, err error) {
	for _, n := range needed {
		device, err := d.current(n)
		if err != nil {
			command := d.modprobeCommand(n.modprobe)
			outcome := "didn't make it"
			if failure := d.modprobe(n.modprobe); failure != nil {
				outcome = "failed: " + failure.Error()
			}
			if device, err = d.current(n); err != nil {
				return nil, sdk.Errorf(sdk.FailedPrecondition, "%w; `%s` %s", err, command, outcome)
			}
			d.log.Info("device file made", "path", n.path, "command", command)
		}
		out = append(out, device)
	}
	for _, path := range optional {
		if device, err := d.device(path); err == nil {
			out = append(out, device)
		}
	}
	return out, nil
}

// current is like device, but fails if the file was made for a kernel module that has since been replaced.
func (d *Driver) current(n node) (isolator.Device, error) {
	device, err := d.device(n.path)
	if err != nil || n.module == "" {
		return device, err
	}
	majors, _ := os.ReadFile(filepath.Join(d.root, "proc", "devices")) // a driver's folder needn't have /proc
	for line := range strings.Lines(string(majors)) {
		if f := strings.Fields(line); len(f) == 2 && f[1] == n.module && f[0] != strconv.FormatInt(device.Major, 10) {
			return device, fmt.Errorf("%s has the major number %d, but the kernel module has %s", filepath.Join(d.root, n.path), device.Major, f[0])
		}
	}
	return device, nil
}

// device describes a device file of the driver.
func (d *Driver) device(path string) (isolator.Device, error) {
	file := filepath.Join(d.root, path)
	var stat unix.Stat_t
	if err := unix.Stat(file, &stat); err != nil {
		return isolator.Device{}, fmt.Errorf("look at device %s: %w", file, err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFCHR {
		return isolator.Device{}, fmt.Errorf("%s isn't a character device", file)
	}
	number := uint64(stat.Rdev) //nolint:unconvert // the type depends on the architecture
	return isolator.Device{
		Path: path, Type: "c", Major: int64(unix.Major(number)), Minor: int64(unix.Minor(number)),
		FileMode: stat.Mode &^ unix.S_IFMT, UID: stat.Uid, GID: stat.Gid, Access: "rw",
	}, nil
}
