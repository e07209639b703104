//go:build linux

package gpu

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// fake is a driver whose calls can hang.
type fake struct {
	gpus []GPU
	hung chan struct{} // calls about the first GPU wait until it's closed; nil if they don't
	end  atomic.Bool

	topologyErr error
}

func (f *fake) Find([]string) ([]GPU, []string, error) {
	if len(f.gpus) == 0 {
		<-f.hung
	}
	return f.gpus, nil, nil
}

func (f *fake) Check(uuid string) (isolator.GPUUsage, error) {
	if f.end.Load() {
		runtime.Goexit()
	}
	if f.hung != nil && uuid == f.gpus[0].UUID {
		<-f.hung
	}
	return isolator.GPUUsage{}, nil
}

func (f *fake) Devices(uuid string) ([]isolator.Device, error) {
	return f.gpus[slices.IndexFunc(f.gpus, func(g GPU) bool { return g.UUID == uuid })].Devices, nil
}

func (f *fake) Topology([]string) (Topology, error) { return nil, f.topologyErr }

func (f *fake) CUDA() int { return 12 }

func (f *fake) Users(string) Users { return Users{} }

func (f *fake) Shared() ([]isolator.Device, error) { return nil, errors.New("there is no nvidia-uvm") }

func (f *fake) Files() ([]File, error) {
	return []File{
		{Source: "/l/libcuda.so.9", Path: "libcuda.so.1", Capability: "compute"}, {Source: "/b/nvidia-smi", Path: "nvidia-smi", Program: true, Capability: "utility"},
		{Source: "/s/nvidia.json", Path: "/etc/nvidia.json", Capability: "graphics"},
	}, nil
}

func host(t *testing.T) sdk.Host {
	return sdk.Host{Logger: slog.New(slog.DiscardHandler), DataDir: t.TempDir()}
}

// Drivers can hang when a GPU is broken. The others can still be used.
func TestHungDriver(t *testing.T) {
	dir := host(t)
	synctest.Test(t, func(t *testing.T) {
		silent := &fake{hung: make(chan struct{})}
		if _, err := New(t.Context(), dir, Config{}, silent); sdk.CodeOf(err) != sdk.Unavailable {
			t.Errorf("with a driver that never answers: %v", err)
		}
		close(silent.hung)
		d := &fake{gpus: []GPU{{UUID: "a"}, {UUID: "b"}}, hung: make(chan struct{})}
		i, err := New(t.Context(), dir, Config{}, d)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var reports []string
		go func() {
			_ = i.Resources(ctx, isolator.ResourcesRequest{}, func(c isolator.Contribution) error {
				reports = append(reports, c.Resources.String()+" without "+c.Unhealthy.String()+" "+c.Message)
				return nil
			})
		}()
		time.Sleep(patience + checkInterval)
		close(d.hung)
		time.Sleep(2 * checkInterval)
		stop()
		d.end.Store(true)
		time.Sleep(checkInterval)
		synctest.Wait()
		if len(reports) < 2 || !strings.HasPrefix(reports[0], "gpus:2 without gpus:1 a: the driver hasn't answered") || reports[len(reports)-1] != "gpus:2 without {} " {
			t.Errorf("reports: %q", reports)
		}
	})
}

func TestOnlyFailuresOfTheTopologyAreWarnings(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{errors.ErrUnsupported: "level=INFO", errors.New("GPU is lost"): "level=WARN"} {
		var log strings.Builder
		i := &Isolator{log: slog.New(slog.NewTextHandler(&log, nil)), driver: &fake{topologyErr: err}, ledger: &ledger{}}
		if <-i.learnTopology(); !strings.Contains(log.String(), want) {
			t.Errorf("%v: the log has %q, want %s", err, &log, want)
		}
	}
}

// A launch that fails leaves no GPU behind.
func TestFailedPrepare(t *testing.T) {
	t.Parallel()
	i, err := New(t.Context(), host(t), Config{}, &fake{gpus: []GPU{{UUID: "a"}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ gpus, want string }{{"gpus:1", "nvidia-uvm"}, {"gpus:1", "nvidia-uvm"}, {"gpus:2", "needs 2 GPUs, but only 1 of this machine's 1"}} {
		r, err := resource.Parse(c.gpus, "*")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := i.Prepare(t.Context(), isolator.Spec{Container: isolator.Container{ID: "c" + c.gpus}, Resources: r}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.gpus, err, c.want)
		}
	}
}

// GPUs that disappear are missed, unless others have replaced them or the configuration has changed.
func TestMissingGPUs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := recall(dir, nil).save([]string{"a", "b", "c"}, nil); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ found, missing []string }{
		{[]string{"a", "b", "c"}, nil}, {[]string{"b"}, []string{"a", "c"}}, {[]string{"a", "b", "new"}, nil}, {[]string{"a", "new"}, []string{"b"}},
		{[]string{"a", "b", "c", "d"}, nil},
	} {
		var gpus []GPU
		for _, u := range c.found {
			gpus = append(gpus, GPU{UUID: u})
		}
		if got := recall(dir, nil).missing(gpus); !slices.Equal(got, c.missing) {
			t.Errorf("with %v, %v are missing, want %v", c.found, got, c.missing)
		}
	}
	if got := recall(dir, []string{"0"}).missing(nil); got != nil {
		t.Errorf("with another configuration, %v are missing", got)
	}
}

// Images that were made for nvidia-docker, and tasks that ask for it, get the driver's files.
func TestDriverFiles(t *testing.T) {
	t.Parallel()
	i, err := New(t.Context(), host(t), Config{}, &fake{gpus: []GPU{{UUID: "a"}}})
	if err != nil {
		t.Fatal(err)
	}
	const cuda = "/usr/local/nvidia/lib64/libcuda.so.1 /usr/lib/libcuda.so.1 /usr/lib64/libcuda.so.1"
	const both = cuda + " /usr/local/nvidia/bin/nvidia-smi /usr/bin/nvidia-smi"
	const all = "NVIDIA_VISIBLE_DEVICES=all"
	for name, c := range map[string]struct {
		image *isolator.Image
		env   []string
		want  string
		path  string
	}{
		"no image":        {nil, []string{"NVIDIA_VISIBLE_DEVICES=all"}, "", ""},
		"other image":     {&isolator.Image{}, nil, "", ""},
		"void":            {&isolator.Image{Env: []string{"NVIDIA_VISIBLE_DEVICES=void"}}, nil, "", ""},
		"variable":        {&isolator.Image{Env: []string{"NVIDIA_VISIBLE_DEVICES=all", "PATH=/x"}}, nil, both, "PATH=/usr/local/nvidia/bin:/x"},
		"task's variable": {&isolator.Image{}, []string{"NVIDIA_VISIBLE_DEVICES=all"}, both, "PATH=/usr/local/nvidia/bin:" + defaultPath},
		"label":           {&isolator.Image{Labels: map[string]string{"com.nvidia.volumes.needed": "nvidia_driver"}, Env: []string{"PATH=/x:" + programs}}, nil, both, "PATH=/x:" + programs},
		"video":           {&isolator.Image{}, []string{all, "NVIDIA_DRIVER_CAPABILITIES=video"}, cuda, ""},
		"display":         {&isolator.Image{}, []string{all, "NVIDIA_DRIVER_CAPABILITIES=display"}, "/etc/nvidia.json", ""},
		"same CUDA":       {&isolator.Image{Env: []string{all, "CUDA_VERSION=12.9.1"}}, nil, both, "LD_LIBRARY_PATH=" + libraries},
		"newer CUDA":      {&isolator.Image{Env: []string{all, "CUDA_VERSION=13.0.0"}}, nil, both, "LD_LIBRARY_PATH=" + compatible + ":" + libraries},
		"some": {
			&isolator.Image{Env: []string{"NVIDIA_VISIBLE_DEVICES=all", "NVIDIA_DRIVER_CAPABILITIES=utility"}},
			[]string{"NVIDIA_DRIVER_CAPABILITIES=graphics,compute"}, cuda + " /etc/nvidia.json", "PATH=" + programs + ":" + defaultPath,
		},
	} {
		plan, err := i.Prepare(t.Context(), isolator.Spec{Container: isolator.Container{ID: name}, Image: c.image, Env: c.env})
		if err != nil {
			t.Fatal(err)
		}
		var at []string
		for _, m := range plan.Mounts {
			at = append(at, m.Destination)
		}
		if got := strings.Join(at, " "); got != c.want || c.path != "" && !slices.Contains(plan.Env, c.path) {
			t.Errorf("%s: got %s, variables %q", name, got, plan.Env)
		}
	}
}

// A task needs no GPU to get the driver's files, and its variables can have megabytes. The test isn't parallel, because it counts allocations.
func TestLongListsTakeLittleMemory(t *testing.T) {
	const size = 4 << 20
	i := &Isolator{driver: &fake{}}
	for _, variable := range []string{"NVIDIA_DRIVER_CAPABILITIES=x" + strings.Repeat(",", size), "PATH=" + strings.Repeat(":", size), "LD_LIBRARY_PATH=" + strings.Repeat("x:", size/2)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := i.addDriver(&isolator.Plan{}, isolator.Spec{Image: &isolator.Image{Env: []string{variable}}, Env: []string{"NVIDIA_VISIBLE_DEVICES=all", variable}})
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 4*size || err != nil {
			t.Errorf("%.30s: %d MiB allocated, error %v", variable, used>>20, err)
		}
	}
}

func TestNestedGPUs(t *testing.T) {
	t.Parallel()
	i, err := New(t.Context(), host(t), Config{}, &fake{gpus: []GPU{{UUID: "a"}, {UUID: "b"}, {UUID: "c"}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		id, parent, resources string
		shared                bool
		want                  string
	}{
		{"root", "", "gpus:1", false, "a"}, {"child", "root", "gpus:1", true, "a"}, {"grandchild", "child", "cpus:1", true, "a"},
		{"greedy", "root", "gpus:2", true, ""}, {"apart", "root", "gpus:2", false, "bc"},
	} {
		r, _ := resource.Parse(c.resources, "*")
		container := isolator.Container{ID: c.id, Parent: c.parent}
		gpus, err := i.assign(isolator.Spec{Container: container, Resources: r, ShareCgroups: c.shared})
		got := ""
		for _, g := range gpus {
			got += g.UUID
		}
		updated := i.Update(t.Context(), isolator.UpdateRequest{Container: container, Resources: r})
		if got != c.want || (err != nil) != (got == "") || (updated != nil) != (got == "") {
			t.Errorf("%s: %q, %v, %v", c.id, got, err, updated)
		}
	}
}

// A GPU isn't abandoned as long as one of the containers that share it is running.
func TestAbandonedGPUs(t *testing.T) {
	t.Parallel()
	l := newLedger(nil)
	l.restore(map[string][]string{"running": {"a"}, "nested": {"a"}, "killed": {"b"}}, []string{"nested", "killed"})
	if got := l.abandoned(); len(got) != 1 || got["b"] != "killed" {
		t.Errorf("got %v, want only b", got)
	}
	l.release("killed")
	if got := l.abandoned(); len(got) != 0 {
		t.Errorf("after the clean-up, got %v", got)
	}
}
