//go:build linux && cgo

// Package nvidia asks NVIDIA's driver about the machine's GPUs, through its library NVML. It needs cgo, because NVML is loaded
// when the program starts.
package nvidia

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/nvidia-container-toolkit/pkg/lookup"
	"github.com/NVIDIA/nvidia-container-toolkit/pkg/nvcdi"
	"golang.org/x/sync/singleflight"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-gpu/gpu"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Driver is a gpu.Driver.
type Driver struct {
	root      string
	log       *slog.Logger
	libraries lookup.Locator
	nvml      nvml.Interface
	file      string       // of nvml
	start     func() error // starts NVML at the first call, which can hang; the error says why NVML is down
	cuda      int
	faults    faults
	modprobes singleflight.Group  // by arguments
	drm       map[string][]string // the paths in /dev/dri, by UUID; only Find writes it

	mu        sync.Mutex
	cdi       nvcdi.Interface
	described string // the file of NVML for which cdi was made
}

// library is NVML.
const library = "libnvidia-ml.so.1"

// Open finds the driver's library in the folder in which the driver is installed. If the library can't reach the kernel module,
// or an optional driver has no library, Find says so.
func Open(c gpu.Config, log *slog.Logger) (*Driver, error) {
	if !filepath.IsAbs(c.DriverRoot) {
		return nil, sdk.ConfigError(fmt.Errorf("%q isn't an absolute path", c.DriverRoot), "driver_root")
	}
	d := &Driver{root: filepath.Clean(c.DriverRoot), log: log, drm: map[string][]string{}}
	d.libraries = lookup.NewLibraryLocator(lookup.WithLogger(logger{log}), lookup.WithRoot(d.root))
	file, err := d.installed()
	if err != nil && !c.Optional {
		return nil, sdk.ConfigError(err, "driver_root")
	}
	d.nvml, d.file = nvml.New(nvml.WithLibraryPath(file)), file
	d.start = sync.OnceValue(func() error {
		if err != nil {
			return err
		}
		return d.startNVML()
	})
	return d, nil
}

func (d *Driver) startNVML() error {
	switch ret := d.nvml.Init(); ret {
	case nvml.SUCCESS:
		version, _ := d.nvml.SystemGetCudaDriverVersion() // such as 12040, or 0
		d.cuda = version / 1000
		d.faults.follow(d.nvml, d.log)
		return nil
	case nvml.ERROR_LIB_RM_VERSION_MISMATCH:
		return mismatch(d.file)
	default:
		return sdk.Errorf(sdk.FailedPrecondition, "start NVIDIA's driver with %s: %w; check that `nvidia-smi` works", d.file, ret)
	}
}

// AwaitStart returns false if NVML has started. Otherwise, it keeps trying, and returns true when a new process has a chance:
// NVML starts, or another version of it is installed. d itself stays down.
func (d *Driver) AwaitStart(ctx context.Context) bool {
	pause := backoff.Backoff{First: time.Second, Last: 15 * time.Second}
	for d.start() != nil && pause.Wait(ctx) == nil {
		if file, err := d.installed(); err == nil && (file != d.file || d.nvml.Init() == nvml.SUCCESS) {
			return true
		}
	}
	return false
}

// CUDA implements gpu.Driver.
func (d *Driver) CUDA() int { return d.cuda }

// installed returns the file of NVML. Its name usually ends with the driver's version.
func (d *Driver) installed() (string, error) {
	found, err := d.libraries.Locate(library)
	if err != nil || len(found) == 0 {
		return "", fmt.Errorf("there is no %s in %s: install NVIDIA's driver, or say where it is", library, d.root)
	}
	return found[0], nil
}

func mismatch(file string) error {
	return sdk.Errorf(sdk.FailedPrecondition, "NVIDIA's kernel module has another version than %s: reboot the machine to finish the driver's upgrade", file)
}

// describer returns NVIDIA's description of the installed driver. It fails if an upgrade has replaced the libraries but not the kernel
// module, because no program can start to use a GPU then.
func (d *Driver) describer() (nvcdi.Interface, error) {
	file, err := d.installed()
	if err = cmp.Or(d.start(), err); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if file == d.described {
		return d.cdi, nil
	}
	loaded, ret := d.nvml.SystemGetDriverVersion()
	if ret != nvml.SUCCESS {
		return nil, fmt.Errorf("ask for the version of NVIDIA's driver: %w", ret)
	}
	if filepath.Base(file) != library && !strings.HasSuffix(file, ".so."+loaded) {
		return nil, mismatch(file)
	}
	cdi, err := nvcdi.New(nvcdi.WithLogger(logger{d.log}), nvcdi.WithMode(nvcdi.ModeNvml), nvcdi.WithNvmlLib(d.nvml), nvcdi.WithDriverRoot(d.root),
		nvcdi.WithDisabledHooks(nvcdi.AllHooks), nvcdi.WithFeatureFlags(nvcdi.FeatureDisableNvsandboxUtils, nvcdi.FeatureDisableIPCDiscoverer))
	if err != nil {
		return nil, fmt.Errorf("prepare to describe GPUs: %w", err)
	}
	d.cdi, d.described = cdi, file
	return cdi, nil
}

// Find implements gpu.Driver. It leaves out GPUs that don't answer.
func (d *Driver) Find(names []string) (found []gpu.GPU, unknown []string, err error) {
	cdi, err := d.describer()
	if err != nil {
		return nil, nil, err
	}
	all, err := d.list()
	if err != nil {
		return nil, nil, err
	}
	known := map[string]bool{}
	for _, g := range all {
		uuid, ret := g.device.GetUUID()
		if ret != nvml.SUCCESS {
			d.log.Warn("GPU left out", "index", g.index, "error", ret)
			continue
		}
		known[g.index], known[uuid] = true, true
		if len(names) == 0 || slices.Contains(names, g.index) || slices.Contains(names, uuid) {
			found, d.drm[uuid] = append(found, describe(uuid, g.device)), d.drmPaths(cdi, g.index)
		}
	}
	return found, slices.DeleteFunc(slices.Clone(names), func(n string) bool { return known[n] }), nil
}

// describe returns what the driver knows about a GPU's model.
func describe(uuid string, device nvml.Device) gpu.GPU {
	g := gpu.GPU{UUID: uuid}
	if name, ret := device.GetName(); ret == nvml.SUCCESS {
		g.Model = name
	}
	if memory, ret := device.GetMemoryInfo(); ret == nvml.SUCCESS {
		g.Memory = memory.Total
	}
	return g
}

// indexed is a GPU with its index, such as 0, or a MIG device of a divided GPU, such as 1:0.
type indexed struct {
	index  string
	device nvml.Device
}

func (d *Driver) list() ([]indexed, error) {
	n, ret := d.nvml.DeviceGetCount()
	if ret != nvml.SUCCESS {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "count the GPUs: %w", ret)
	}
	var out []indexed
	for i := range n {
		index := strconv.Itoa(i)
		device, ret := d.nvml.DeviceGetHandleByIndex(i)
		if ret != nvml.SUCCESS {
			d.log.Warn("GPU left out", "index", index, "error", ret)
			continue
		}
		if !divided(device) {
			out = append(out, indexed{index, device})
			continue
		}
		parts, _ := device.GetMaxMigDeviceCount()
		for n := range parts {
			if part, ret := device.GetMigDeviceHandleByIndex(n); ret == nvml.SUCCESS {
				out = append(out, indexed{index + ":" + strconv.Itoa(n), part})
			}
		}
	}
	return out, nil
}

func divided(device nvml.Device) bool {
	mode, _, ret := device.GetMigMode()
	return ret == nvml.SUCCESS && mode == nvml.DEVICE_MIG_ENABLE
}

// drmPaths returns a GPU's files in /dev/dri, which only some programs that draw need. The other files in NVIDIA's description aren't
// used, because it leaves out those that are missing.
func (d *Driver) drmPaths(cdi nvcdi.Interface, index string) (paths []string) {
	described, err := cdi.GetDeviceSpecsByID(index)
	if err != nil || len(described) == 0 {
		d.log.Warn("can't look for a GPU's files in /dev/dri", "index", index, "error", err)
		return nil
	}
	for _, n := range described[0].ContainerEdits.DeviceNodes {
		if !strings.HasPrefix(n.Path, "/dev/nvidia") {
			paths = append(paths, n.Path)
		}
	}
	return paths
}
