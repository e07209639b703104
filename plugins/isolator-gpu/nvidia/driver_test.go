//go:build linux && cgo

package nvidia

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-gpu/gpu"
	"github.com/mezzo-cluster/mezzo/test/leak"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

func TestMain(m *testing.M) {
	leak.Contain() // the test of MIG devices covers a part of /proc
	os.Exit(m.Run())
}

// A process can load only one NVML, so one test has all GPUs.
func TestDriver(t *testing.T) {
	gpus := []nvml.GPU{{UUID: "GPU-whole", Minor: 3, Used: 512}, {UUID: "GPU-divided", Minor: 5, Used: 512, MIG: []string{"MIG-first", "MIG-second"}}, {UUID: "GPU-lost", Minor: 6, Condition: "lost"}}
	gpus[0].Node = -1
	stand := nvml.Install(t, gpus...)
	nvml.DivideGPUs(t, stand, gpus...)
	d, err := Open(gpu.Config{DriverRoot: stand.Root}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ names, found, unknown string }{
		{"", "GPU-whole(nvidia3) MIG-first(nvidia5,nvidia-cap1,nvidia-cap2) MIG-second(nvidia5,nvidia-cap3,nvidia-cap4)", ""},
		{"1:1 GPU-whole", "GPU-whole(nvidia3) MIG-second(nvidia5,nvidia-cap3,nvidia-cap4)", ""},
		{"0 1 MIG-x", "GPU-whole(nvidia3)", "1 MIG-x"}, // a divided GPU can't be used as a whole
	} {
		found, unknown, err := d.Find(strings.Fields(c.names))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, g := range found {
			own, err := d.Devices(g.UUID)
			if err != nil {
				t.Fatal(err)
			}
			var devices []string
			for _, f := range own {
				devices = append(devices, filepath.Base(f.Path))
			}
			got = append(got, fmt.Sprintf("%s(%s)", g.UUID, strings.Join(devices, ",")))
		}
		if strings.Join(got, " ") != c.found || strings.Join(unknown, " ") != c.unknown {
			t.Errorf("%q: found %v, unknown %v", c.names, got, unknown)
		}
	}
	for other, unsupported := range map[string]bool{"MIG-first": true, "GPU-divided": true, "GPU-lost": false} {
		if topology, err := d.Topology([]string{"GPU-whole", other}); topology != nil || err == nil || errors.Is(err, errors.ErrUnsupported) != unsupported {
			t.Errorf("with %s, the topology is %v, %v", other, topology, err)
		}
	}
	if found, _, _ := d.Find([]string{"MIG-first"}); len(found) != 1 || found[0].Model != "Stand-in MIG 1g.10gb" || found[0].Memory != 10<<30 {
		t.Errorf("a MIG device is described as %+v", found)
	}
	shared, err := d.Shared()
	if err != nil || len(shared) != 3 || shared[0].Path != "/dev/nvidiactl" || shared[0].Major != 195 || shared[0].Minor != 255 {
		t.Errorf("shared devices %+v, %v", shared, err)
	}
	for _, name := range []string{"run/nvidia-fabricmanager/socket", "usr/bin/nvidia-imex-ctl"} { // tasks get no sockets
		path := filepath.Join(stand.Root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	files, err := d.Files()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, fmt.Sprintf("%s=%s:%s", f.Path, strings.TrimPrefix(f.Source, stand.Root), f.Capability))
	}
	slices.Sort(names)
	if got := strings.Join(names, "\n"); got != `libcuda.so.1=/usr/lib64/libcuda.so.999.1:compute
libcuda.so.999.1=/usr/lib64/libcuda.so.999.1:compute
libcuda.so=/usr/lib64/libcuda.so.999.1:compute
libnvidia-ml.so.1=/usr/lib64/libnvidia-ml.so.999.1:utility
libnvidia-ml.so.999.1=/usr/lib64/libnvidia-ml.so.999.1:utility
nvidia-imex-ctl=/usr/bin/nvidia-imex-ctl:utility
nvidia-smi=/usr/bin/nvidia-smi:utility` {
		t.Errorf("the driver's files are\n%s", got)
	}
	for uuid, total := range map[string]uint64{"GPU-whole": 80 << 30, "MIG-first": 10 << 30} {
		u, err := d.Check(uuid)
		if err != nil || *u.MemUsedBytes != 512<<20 || *u.MemTotalBytes != total || (u.Utilization != nil) != (uuid == "GPU-whole") {
			t.Errorf("%s: %+v, %v", uuid, u, err)
		}
	}
	gpus[0].Condition, gpus[1].Condition = "reset", "lost"
	stand.Set(gpus...)
	for uuid, want := range map[string]string{"GPU-whole": "must be reset", "MIG-second": "GPU is lost"} {
		if _, err := d.Check(uuid); !errors.As(err, new(gpu.FailedError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", uuid, err, want)
		}
	}
	// Errors that programs cause leave a GPU usable. Old drivers can't say whether it has recovered from others.
	gpus[0].Condition, gpus[1].Condition = "xid31", "xid79"
	stand.Set(gpus...)
	for err = nil; err == nil; time.Sleep(10 * time.Millisecond) {
		_, err = d.Check("MIG-first")
	}
	if !strings.Contains(err.Error(), "XID 79") {
		t.Errorf("after an error: %v", err)
	}
	if _, err := d.Check("GPU-whole"); err != nil {
		t.Errorf("after an error of a program: %v", err)
	}
	if err := unix.Unlink(stand.Root + "/dev/nvidia-uvm"); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Shared(); err == nil || !strings.Contains(err.Error(), "nvidia-modprobe") {
		t.Errorf("without nvidia-uvm: %v", err)
	}
}
