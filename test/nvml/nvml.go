//go:build linux

// Package nvml builds a stand-in for NVIDIA's driver, so that tests need no GPU: the library libnvidia-ml.so.1, and device files
// with the numbers of real GPUs. Without a GPU, opening one of them fails with ENXIO, or with EPERM if the container isn't
// allowed to use it.
package nvml

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

//go:embed testdata/nvml.c
var source []byte

// major is the major number of NVIDIA's devices.
const major = 195

// Driver is the folder of an installed driver: the driver_root of isolator-gpu.
type Driver struct {
	t    *testing.T
	Root string

	version string // of the libraries, whose names end with it
}

// GPU is a GPU of the stand-in. Its device file is dev/nvidiaMINOR.
type GPU struct {
	UUID  string
	Minor int
	// Condition is ok, lost, hung, reset for a GPU that must be reset, reboot for one that wants the system restarted, shared for one
	// without memory of its own, or xidN for one with an old driver that reports the error N. Empty means ok.
	Condition string
	// Utilization is in percent, and Used memory in MB.
	Utilization, Used int
	// Computing and Drawing are the IDs of processes that use it, or 0.
	Computing, Drawing int
	// MIG has the UUIDs of the MIG devices that the GPU is divided into.
	MIG []string
	// Name is the model; empty for "Stand-in". Memory is in MB; 0 for 80 GB.
	Name   string
	Memory int
	// Node is its NUMA node, or -1 if the driver can't tell. Switch is its PCIe switch within that node.
	Node, Switch int
	// NVLinks has the Minor of the GPU at the end of each link. A negative number -M is an inactive link to M.
	NVLinks []int
}

// Install installs a driver for CUDA 12.4 with these GPUs into a folder of the test.
func Install(t *testing.T, gpus ...GPU) *Driver {
	t.Helper()
	return install(t, source, gpus)
}

// InstallOld is like Install, but the library lacks the functions for topology.
func InstallOld(t *testing.T, gpus ...GPU) *Driver {
	t.Helper()
	return install(t, append([]byte("#define NO_TOPOLOGY\n"), source...), gpus)
}

func install(t *testing.T, source []byte, gpus []GPU) *Driver {
	t.Helper()
	d := &Driver{t: t, Root: t.TempDir(), version: "999.1"}
	if err := os.Chmod(filepath.Dir(d.Root), 0o755); err != nil { // tasks of all users may use the GPUs
		t.Fatal(err)
	}
	libraries := filepath.Join(d.Root, "usr", "lib64")
	for _, dir := range []string{libraries, filepath.Join(d.Root, "dev")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	d.build("libnvidia-ml.so.1", libraries, source)
	d.build("libcuda.so.1", libraries, []byte("int cuInit(unsigned flags) { return flags; }"))
	d.program("nvidia-smi", "#!/bin/sh\necho the driver works\n")
	for i, name := range []string{"nvidiactl", "nvidia-uvm", "nvidia-uvm-tools"} {
		d.device(name, 255-i)
	}
	for _, g := range gpus {
		d.device(fmt.Sprint("nvidia", g.Minor), g.Minor)
	}
	d.load(major)
	d.Set(gpus...)
	return d
}

// build compiles a library. The header of NVML comes with go-nvml.
func (d *Driver) build(name, folder string, source []byte) {
	d.t.Helper()
	header, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}/pkg/nvml", "github.com/NVIDIA/go-nvml").Output()
	if err != nil {
		d.t.Fatalf("find go-nvml: %v", err)
	}
	file := strings.TrimSuffix(name, "1") + d.version
	cmd := exec.Command("cc", "-shared", "-fPIC", "-DNVML_NO_UNVERSIONED_FUNC_DEFS", fmt.Sprintf("-DROOT=%q", d.Root),
		"-I", strings.TrimSpace(string(header)), "-Wl,-soname,"+name, "-o", filepath.Join(folder, file), "-x", "c", "-")
	cmd.Stdin = bytes.NewReader(source)
	if out, err := cmd.CombinedOutput(); err != nil {
		d.t.Fatalf("build the stand-in for %s: %v\n%s", name, err, out)
	}
	if err := os.Symlink(file, filepath.Join(folder, name)); err != nil {
		d.t.Fatal(err)
	}
}

func (d *Driver) program(name, text string) {
	d.t.Helper()
	folder := filepath.Join(d.Root, "usr", "bin")
	if err := errors.Join(os.MkdirAll(folder, 0o755), os.WriteFile(filepath.Join(folder, name), []byte(text), 0o755)); err != nil {
		d.t.Fatal(err)
	}
}

func (d *Driver) device(name string, minor int) {
	d.t.Helper()
	path := filepath.Join(d.Root, "dev", name)
	if err := unix.Mknod(path, unix.S_IFCHR|0o666, int(unix.Mkdev(major, uint32(minor)))); err != nil { //nolint:gosec // minor numbers are small
		d.t.Fatal(err)
	}
	if err := os.Chmod(path, 0o666); err != nil {
		d.t.Fatal(err)
	}
}

// Set changes the GPUs. Those that are missing have fallen off the bus.
func (d *Driver) Set(gpus ...GPU) {
	d.t.Helper()
	var text strings.Builder
	for _, g := range gpus {
		if g.Condition == "" {
			g.Condition = "ok"
		}
		fmt.Fprintln(&text, "gpu", g.UUID, g.Minor, g.Condition, g.Utilization, g.Used, g.Computing, g.Drawing)
		fmt.Fprintln(&text, "model", cmp.Or(g.Memory, 80<<10), cmp.Or(g.Name, "Stand-in"))
		fmt.Fprintln(&text, "place", g.Node, g.Switch, strings.Trim(fmt.Sprint(g.NVLinks), "[]"))
		for i, uuid := range g.MIG {
			fmt.Fprintln(&text, "mig", uuid, i+1, 0)
		}
	}
	d.write("gpus", text.String())
}
