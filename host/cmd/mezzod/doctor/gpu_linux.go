package doctor

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

type gpuSettings struct {
	DriverRoot string `json:"driver_root"`
	Optional   bool   `json:"optional"`
}

const nvidiaProc = "/proc/driver/nvidia"

var (
	driverVersion = regexp.MustCompile(`\s(\d+\.\d+(?:\.\d+)?)\s`)
	deviceMinor   = regexp.MustCompile(`Device ?(?:File)?Minor:\s*(\d+)`)
)

func (m machine) glob(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(m.path(pattern))
		for _, match := range matches {
			paths = append(paths, filepath.Join("/", strings.TrimPrefix(match, string(m))))
		}
	}
	return paths
}

func (m machine) checkGPUs(c *gpuSettings) []Finding {
	version := driverVersion.FindStringSubmatch(m.read(nvidiaProc + "/version"))
	switch {
	case c == nil && version != nil:
		return []Finding{warning("",
			`NVIDIA's driver is loaded, but no GPUs are offered: add plugin "isolator" "gpu" {}, as docs/gpus.md describes`)}
	case c == nil:
		return []Finding{fine("isolator-gpu isn't configured")}
	case version == nil && c.Optional:
		return []Finding{warning("modprobe nvidia", "NVIDIA's kernel module isn't loaded, so no GPUs are offered")}
	case version == nil:
		return []Finding{failure("modprobe nvidia", "NVIDIA's kernel module isn't loaded; if modprobe can't find it, install the driver")}
	}
	found := slices.Concat(m.checkNVML(c.DriverRoot, version[1]), m.checkDeviceFiles(c.DriverRoot))
	for i := range found {
		if c.Optional { // the agent works without its GPUs, so they must not fail init or join
			found[i].State = Warning
		}
	}
	return orOK(found, "driver %s, GPUs: %d", version[1], len(m.glob(nvidiaProc+"/gpus/*")))
}

// checkNVML looks for the library through which isolator-gpu talks to the driver.
func (m machine) checkNVML(root, module string) []Finding {
	const name = "libnvidia-ml.so."
	var links []string
	for _, folder := range []string{"usr/lib64", "usr/lib/*-linux-gnu", "usr/lib", "lib64", "lib/*-linux-gnu"} {
		links = append(links, m.glob(filepath.Join(root, folder, name+"1"))...)
	}
	if len(links) == 0 {
		return []Finding{failure("ldconfig -p | grep libnvidia-ml", "%s has no %s1: install the driver's libraries, or set driver_root", root, name)}
	}
	file, _ := filepath.EvalSymlinks(m.path(links[0]))
	if library, ok := strings.CutPrefix(filepath.Base(file), name); ok && library != "1" && library != module {
		return []Finding{failure("reboot", "the driver's libraries have version %s, but its kernel module is still %s", library, module)}
	}
	return nil
}

// checkDeviceFiles looks for the device files that nvidia-modprobe makes. Some are usually missing after a reboot.
func (m machine) checkDeviceFiles(root string) (found []Finding) {
	state, remedy := Warning, "isolator-gpu will create it"
	if !machine(m.path(root)).hasProgram("nvidia-modprobe", usualPath...) {
		state, remedy = Error, "isolator-gpu can't create it without nvidia-modprobe"
	}
	need := func(device, flags string) {
		path, fix := filepath.Join(root, "dev", device), "nvidia-modprobe "+flags
		if info, err := os.Stat(m.path(path)); err == nil && info.Mode()&os.ModeCharDevice != 0 {
			return
		}
		if root != "/" {
			fix = "chroot " + shell.Word(root) + " " + fix
		} else if state == Error {
			fix = m.install("nvidia-modprobe") + " && " + fix
		}
		found = append(found, Finding{State: state, Fix: fix, Detail: path + " is missing; " + remedy})
	}
	need("nvidiactl", "-c 255")
	need("nvidia-uvm", "-u -c 0")
	for _, file := range m.glob(nvidiaProc + "/gpus/*/information") {
		if minor := deviceMinor.FindStringSubmatch(m.read(file)); minor != nil {
			need("nvidia"+minor[1], "-c "+minor[1])
		}
	}
	const instances = nvidiaProc + "/capabilities/gpu*/mig/gi*"
	for _, file := range m.glob(instances+"/access", instances+"/ci*/access") {
		if minor := deviceMinor.FindStringSubmatch(m.read(file)); minor != nil {
			need("nvidia-caps/nvidia-cap"+minor[1], "-f "+file)
		}
	}
	return found
}
