//go:build linux

package nvml

import (
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

//go:embed testdata/modprobe.c
var modprobeSource []byte

func (d *Driver) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// write atomically replaces a file under the driver's folder.
func (d *Driver) write(name, text string) {
	d.t.Helper()
	path := filepath.Join(d.Root, name)
	d.must(os.MkdirAll(filepath.Dir(path), 0o755))
	d.must(os.WriteFile(path+".new", []byte(text), 0o644))
	d.must(os.Rename(path+".new", path))
}

// load loads the kernel module of the installed version.
func (d *Driver) load(uvmMajor int) {
	d.t.Helper()
	d.write("proc/devices", fmt.Sprintf("%d nvidia\n%d nvidia-caps\n%d nvidia-uvm\n", major, major, uvmMajor))
	d.write("proc/driver/nvidia/version", "NVRM version: NVIDIA UNIX x86_64 Kernel Module  "+d.version+"  stand-in\n")
}

// Boot simulates a reboot by removing the device files that are created on demand: nvidia-uvm's and the MIG devices'.
func (d *Driver) Boot() {
	d.t.Helper()
	for _, name := range []string{"nvidia-uvm", "nvidia-uvm-tools", "nvidia-caps"} {
		d.must(os.RemoveAll(filepath.Join(d.Root, "dev", name)))
	}
}

// Modprobe installs a fake nvidia-modprobe; a new Driver has none. The behavior is "works", "hangs", "garbage" (print
// garbage and fail) or "lies" (report success without doing anything).
func (d *Driver) Modprobe(behavior string) {
	d.t.Helper()
	d.write("modprobe", behavior)
	path := filepath.Join(d.Root, "usr", "bin", "nvidia-modprobe")
	if _, err := os.Stat(path); err == nil {
		return
	}
	cmd := exec.CommandContext(d.t.Context(), "cc", "-static", "-o", path+".new", "-x", "c", "-")
	cmd.Stdin = bytes.NewReader(modprobeSource)
	if out, err := cmd.CombinedOutput(); err != nil {
		d.t.Fatalf("build the stand-in for nvidia-modprobe: %v\n%s", err, out)
	}
	d.must(os.Rename(path+".new", path))
}

// Upgrade replaces the libraries with those of another version, as a package manager does. The old kernel module stays
// loaded, so programs can't initialize the driver until Reload is called.
func (d *Driver) Upgrade(version string) {
	d.t.Helper()
	for _, name := range []string{"libcuda.so.", "libnvidia-ml.so."} {
		path := filepath.Join(d.Root, "usr", "lib64", name)
		d.must(os.Link(path+d.version, path+version))
		d.must(os.Symlink(name+version, path+"new"))
		d.must(os.Rename(path+"new", path+"1"))
		d.must(os.Remove(path + d.version))
	}
	d.version = version
}

// Reload loads the kernel module that matches the libraries. The nvidia-uvm module gets a new major number, so its
// device files are stale until nvidia-modprobe replaces them.
func (d *Driver) Reload() {
	d.t.Helper()
	d.load(511)
}

// Repartition is like Set, but also changes the kernel's lists of GPUs and MIG devices. Like the real driver, it makes no device files.
func (d *Driver) Repartition(gpus ...GPU) {
	d.t.Helper()
	d.list(gpus)
	d.Set(gpus...)
}

// list writes the kernel's lists of GPUs and MIG devices. It returns the number of MIG capability devices, which are numbered from 1.
func (d *Driver) list(gpus []GPU) (minor int) {
	d.t.Helper()
	const proc = "proc/driver/nvidia"
	d.must(os.RemoveAll(filepath.Join(d.Root, proc, "capabilities")))
	var minors strings.Builder
	for _, g := range gpus {
		d.write(fmt.Sprintf("%s/gpus/ffff:%02x:00.0/information", proc, g.Minor), fmt.Sprintf("GPU UUID: \t %s\nDevice Minor: \t %d\n", g.UUID, g.Minor))
		for i := range g.MIG {
			for _, part := range []string{"", "/ci0"} {
				minor++
				fmt.Fprintf(&minors, "gpu%d/gi%d%s/access %d\n", g.Minor, i+1, part, minor)
				d.write(fmt.Sprintf("%s/capabilities/gpu%d/mig/gi%d%s/access", proc, g.Minor, i+1, part),
					fmt.Sprintf("DeviceFileMinor: %d\nDeviceFileMode: 292\nDeviceFileModify: 1\n", minor))
			}
		}
	}
	d.write(proc+"-caps/mig-minors", minors.String())
	return minor
}

// DivideGPUs creates the MIG device files, and mounts the kernel's lists of GPUs and MIG devices over /proc/driver. The
// test must therefore run in its own mount namespace.
func DivideGPUs(t *testing.T, d *Driver, gpus ...GPU) {
	t.Helper()
	const proc = "/proc/driver"
	d.must(os.Mkdir(filepath.Join(d.Root, "dev", "nvidia-caps"), 0o755))
	for i := range d.list(gpus) {
		d.device(fmt.Sprint("nvidia-caps/nvidia-cap", i+1), i+1)
	}
	d.must(unix.Mount(filepath.Join(d.Root, proc), proc, "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(proc, unix.MNT_DETACH) })
}
