//go:build linux && cgo

package nvidia

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-gpu/gpu"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Check implements gpu.Driver. Newer drivers say whether a GPU has to be reset. With older ones, a GPU counts as broken after
// an error of the hardware, until the plugin is restarted.
func (d *Driver) Check(uuid string) (isolator.GPUUsage, error) {
	usage, err := d.measure(uuid)
	if errors.Is(err, nvml.ERROR_GPU_IS_LOST) || errors.Is(err, nvml.ERROR_RESET_REQUIRED) {
		err = gpu.FailedError{Cause: err}
	}
	return usage, err
}

func (d *Driver) measure(uuid string) (isolator.GPUUsage, error) {
	device, err := d.handle(uuid)
	if err != nil {
		return isolator.GPUUsage{}, err
	}
	var usage isolator.GPUUsage
	switch memory, ret := device.GetMemoryInfo(); {
	case ret == nvml.SUCCESS:
		usage.MemUsedBytes, usage.MemTotalBytes = &memory.Used, &memory.Total
	case ret != nvml.ERROR_NOT_SUPPORTED: // which means that it shares the machine's memory
		return usage, ret
	}
	if rates, ret := device.GetUtilizationRates(); ret == nvml.SUCCESS { // not for MIG devices
		share := float64(rates.Gpu) / 100
		usage.Utilization = &share
	}
	_, mismatch := d.describer()
	return usage, cmp.Or(d.problem(device, uuid), mismatch)
}

// handle finds a GPU, unless it has been repartitioned since the plugin's start.
func (d *Driver) handle(uuid string) (nvml.Device, error) {
	device, ret := d.nvml.DeviceGetHandleByUUID(uuid)
	part := strings.HasPrefix(uuid, "MIG-")
	switch {
	case ret == nvml.ERROR_NOT_FOUND && part:
		return nil, errors.New("it no longer exists: restart the agent if its GPU was repartitioned")
	case ret != nvml.SUCCESS:
		return nil, ret
	case !part && divided(device):
		return nil, errors.New("it was divided into MIG devices: restart the agent to offer those")
	}
	return device, nil
}

// Users implements gpu.Driver. Not all GPUs can list their processes.
func (d *Driver) Users(uuid string) gpu.Users {
	device, ret := d.nvml.DeviceGetHandleByUUID(uuid)
	if ret != nvml.SUCCESS {
		return gpu.Users{}
	}
	ids := func(all []nvml.ProcessInfo, _ nvml.Return) (out []int) {
		for _, p := range all {
			out = append(out, int(p.Pid))
		}
		return out
	}
	return gpu.Users{Computing: ids(device.GetComputeRunningProcesses()), Drawing: ids(device.GetGraphicsRunningProcesses())}
}

// problem returns an error if a GPU answers, but doesn't work.
func (d *Driver) problem(device nvml.Device, uuid string) error {
	if part, ret := device.IsMigDeviceHandle(); ret == nvml.SUCCESS && part {
		if device, ret = device.GetDeviceHandleFromMigDeviceHandle(); ret != nvml.SUCCESS {
			return ret
		}
		if uuid, ret = device.GetUUID(); ret != nvml.SUCCESS {
			return ret
		}
	}
	action, known := recovery(device)
	if !known {
		return d.faults.of(uuid)
	}
	if err, listed := recoveryErrors[action]; listed {
		return err
	}
	return fmt.Errorf("it needs the recovery action %d: `nvidia-smi -q` names it", action)
}

// recoveryErrors say what the driver wants to be done. Actions that only concern traffic between GPUs leave a GPU usable.
// DRAIN_AND_RESET lets the work that is running finish.
var recoveryErrors = map[nvml.DeviceGpuRecoveryAction]error{
	nvml.GPU_RECOVERY_ACTION_GPU_RESET:           failed("it must be reset: stop the agent, then run `nvidia-smi --gpu-reset`"),
	nvml.GPU_RECOVERY_ACTION_NODE_REBOOT:         failed("the machine must be restarted"),
	nvml.GPU_RECOVERY_ACTION_DRAIN_AND_RESET:     fmt.Errorf("it must be reset when no task uses it any more"),
	nvml.GPU_RECOVERY_ACTION_BUS_RESET:           failed("its PCIe bus must be reset"),
	nvml.GPU_RECOVERY_ACTION_SYSTEM_REBOOT:       failed("the whole system must be restarted"),
	nvml.GPU_RECOVERY_ACTION_NONE:                nil,
	nvml.GPU_RECOVERY_ACTION_DRAIN_P2P:           nil,
	nvml.GPU_RECOVERY_ACTION_RECOVER_IMEX_DOMAIN: nil,
}

func failed(why string) error { return gpu.FailedError{Cause: errors.New(why)} }

// recovery returns what must be done about a GPU, unless the driver is too old to know.
func recovery(device nvml.Device) (nvml.DeviceGpuRecoveryAction, bool) {
	values := []nvml.FieldValue{{FieldId: nvml.FI_DEV_GET_GPU_RECOVERY_ACTION}}
	if ret := device.GetFieldValues(values); ret != nvml.SUCCESS || nvml.Return(values[0].NvmlReturn) != nvml.SUCCESS {
		return 0, false
	}
	return nvml.DeviceGpuRecoveryAction(binary.NativeEndian.Uint32(values[0].Value[:])), true
}

// faults remembers the errors that GPUs have reported.
type faults struct {
	mu   sync.Mutex
	xids map[string]uint64 // by UUID
}

// harmless are the errors (XIDs) that a program causes itself, or that only concern the program.
// See https://docs.nvidia.com/deploy/xid-errors/.
var harmless = []uint64{13, 31, 43, 45, 68, 109}

// of returns a GPU's last error.
func (f *faults) of(uuid string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if xid := f.xids[uuid]; xid != 0 {
		return fmt.Errorf("it has reported the error XID %d", xid)
	}
	return nil
}

// follow collects errors until the program ends.
func (f *faults) follow(lib nvml.Interface, log *slog.Logger) {
	f.xids = map[string]uint64{}
	set, ret := lib.EventSetCreate()
	if ret != nvml.SUCCESS {
		log.Warn("can't watch for errors of GPUs", "error", ret)
		return
	}
	count, _ := lib.DeviceGetCount()
	for i := range count {
		if device, ret := lib.DeviceGetHandleByIndex(i); ret == nvml.SUCCESS {
			_ = device.RegisterEvents(nvml.EventTypeXidCriticalError|nvml.EventTypeDoubleBitEccError, set) // not all GPUs have them
		}
	}
	go func() {
		for {
			f.next(set, log)
		}
	}()
}

// next waits for an error for some seconds.
func (f *faults) next(set nvml.EventSet, log *slog.Logger) {
	const wait = 5 * time.Second
	event, ret := set.Wait(uint32(wait.Milliseconds()))
	switch {
	case ret == nvml.ERROR_TIMEOUT:
	case ret != nvml.SUCCESS:
		time.Sleep(wait) // a GPU is lost; Check notices
	case !slices.Contains(harmless, event.EventData):
		uuid, _ := event.Device.GetUUID()
		log.Warn("GPU reports an error", "gpu", uuid, "xid", event.EventData)
		f.mu.Lock()
		f.xids[uuid] = max(event.EventData, 1)
		f.mu.Unlock()
	}
}
