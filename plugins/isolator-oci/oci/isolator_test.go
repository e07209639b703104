//go:build linux

package oci

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// TestMain also runs holders, first processes and the plugin, which are started from the test's program.
func TestMain(m *testing.M) {
	Main()
	if os.Getenv(handshake.CookieKey) != "" {
		serveMeasured()
	}
	leak.Contain()
	if os.Getenv("MEZZO_TEST_CGROUP2") != "" {
		if err := leaveTopCgroup(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

// leaveTopCgroup moves all processes into a cgroup below the top of their namespace. Unlike a machine's real root, that can't have
// both processes and controllers for its children: runc would turn it into a tree of threads.
func leaveTopCgroup() error {
	own := filepath.Join(cgroupTop, "tests")
	pids, err := os.ReadFile(filepath.Join(cgroupTop, "cgroup.procs"))
	err = errors.Join(err, os.Mkdir(own, 0o755))
	for pid := range strings.FieldsSeq(string(pids)) {
		err = errors.Join(err, os.WriteFile(filepath.Join(own, "cgroup.procs"), []byte(pid), 0))
	}
	return err
}

// withoutPivot returns a runtime for a machine that runs from its initial RAM disk, whose root can't be replaced.
func withoutPivot(t *testing.T, program string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "runtime")
	script := fmt.Sprintf("#!/bin/sh\nfor a; do shift; set -- \"$@\" \"$a\"; [ \"$a\" = create ] && set -- \"$@\" --no-pivot; done\nexec %s \"$@\"\n", program)
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil { //nolint:gosec // a program
		t.Fatal(err)
	}
	return path
}

// prepared returns an isolator with a container for a shell command, and the request that launches it. The container is named
// after the test.
func prepared(t *testing.T, sandbox, line string) (*Isolator, isolator.LaunchRequest) {
	t.Helper()
	return preparedFor(t, "runc", sandbox, line)
}

// preparedFor is like prepared, with any runtime.
func preparedFor(t *testing.T, name, sandbox, line string) (*Isolator, isolator.LaunchRequest) {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	if os.Getenv("MEZZO_TEST_CGROUP2") != "" {
		path = withoutPivot(t, path)
	}
	i, err := New(t.Context(), sdk.Host{DataDir: t.TempDir(), Logger: slog.Default()}, Config{Label: "runtime", Runtimes: map[string]Settings{name: {Path: path}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"stdout", "stderr"} {
		if err := os.WriteFile(filepath.Join(sandbox, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := isolator.Container{ID: strings.ToLower(t.Name()), Instance: "test"}
	s := isolator.Spec{Container: c, Sandbox: sandbox, Path: "/bin/sh", Args: []string{"sh", "-c", line}, Labels: map[string]string{"runtime": name}}
	if _, err := i.Prepare(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	return i, isolator.LaunchRequest{Spec: s}
}

// launched returns an isolator with a container that is ready to run a shell command, and its first process.
func launched(t *testing.T, line string) (*Isolator, int) {
	t.Helper()
	i, r := prepared(t, t.TempDir(), line)
	pid, err := i.Launch(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return i, pid
}

// removed cleans up a container, and checks that the runtime has no cgroups for it.
func removed(t *testing.T, i *Isolator, c isolator.Container) {
	t.Helper()
	if err := i.Cleanup(t.Context(), isolator.CleanupRequest{Container: c}); err != nil {
		t.Error(err)
	}
	if left := (runtime{Cgroup: "mezzo-test-" + c.ID}).cgroups(); len(left) > 0 {
		t.Errorf("the runtime's cgroups %v are left", left)
	}
}

// The container is in the cgroups of other isolators, with both versions of cgroups. The runtime's own ones are removed.
func TestCgroups(t *testing.T) {
	t.Parallel()
	i, r := prepared(t, t.TempDir(), "exit 7")
	runInCgroup(t, i, r)
}

// A container with an image sees its cgroups as the root of the hierarchy. The runtime must stay outside of the container's cgroup namespace,
// because systemd mounts cgroups so that a process inside can't move any process out.
func TestCgroupsWithImage(t *testing.T) {
	t.Parallel()
	image := t.TempDir()
	busybox, err := os.ReadFile("/bin/busybox")
	if err = errors.Join(err, os.Mkdir(filepath.Join(image, "bin"), 0o755), os.WriteFile(filepath.Join(image, "bin", "sh"), busybox, 0o755)); err != nil {
		t.Fatal(err)
	}
	i, r := prepared(t, t.TempDir(), `while read line; do case $line in *mezzo-test-group*) exit 1; esac; done </proc/self/cgroup && exit 7`)
	r.Plan.RootFS = []isolator.Mount{{Type: "bind", Source: image, Options: []string{"rbind"}}}
	for _, folder := range []string{"/lib", "/lib64"} { // the first process is this program, which needs the C library if it's built with -race
		if source, err := filepath.EvalSymlinks(folder); err == nil {
			r.Plan.RootFS = append(r.Plan.RootFS, isolator.Mount{Type: "bind", Source: source, Destination: folder, Options: []string{"rbind", "ro"}})
		}
	}
	r.Confinement.Cwd = "/"
	runInCgroup(t, i, r)
}

// runInCgroup runs a container in a new cgroup. Its command must exit with 7.
func runInCgroup(t *testing.T, i *Isolator, r isolator.LaunchRequest) {
	t.Helper()
	c := r.Spec.Container
	hierarchy := "/sys/fs/cgroup/memory"
	if !exists(hierarchy) {
		hierarchy = "/sys/fs/cgroup"
	}
	group := filepath.Join(hierarchy, fmt.Sprintf("mezzo-test-group-%d-%s", os.Getpid(), c.ID))
	if err := os.Mkdir(group, 0o755); err != nil { //nolint:gosec // as other cgroups
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := os.Remove(group)
		for deadline := time.Now().Add(time.Minute); errors.Is(err, syscall.EBUSY) && time.Now().Before(deadline); err = os.Remove(group) {
			time.Sleep(10 * time.Millisecond) // a killed process leaves its cgroup a little later
		}
		if err != nil {
			t.Error(err)
		}
	})
	r.Plan.CgroupPaths = []string{group}
	pid, err := i.Launch(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(group, "cgroup.procs")); err != nil || !strings.Contains("\n"+string(text), fmt.Sprintf("\n%d\n", pid)) {
		t.Errorf("the cgroup has the processes %q, %v, want %d", text, err, pid)
	}
	if err := i.Start(t.Context(), isolator.StartRequest{Container: c}); err != nil {
		t.Error(err)
	}
	if got, err := i.Wait(t.Context(), isolator.WaitRequest{Container: c}); err != nil || got != (isolator.ExitStatus{Code: 7, Known: true}) {
		t.Errorf("Wait returns %+v, %v", got, err)
	}
	removed(t, i, c)
}

// The kernel spares the holder when memory runs out, but not the container. A task can't change that. This matters only if the holder has
// CAP_SYS_RESOURCE, as it does in the virtual machine.
func TestContainerCanRunOutOfMemory(t *testing.T) {
	t.Parallel()
	own, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		t.Fatal(err)
	}
	i, r := preparedFor(t, "crun", t.TempDir(), "echo -1000 >/proc/self/oom_score_adj; [ $(cat /proc/self/oom_score_adj) = "+strings.TrimSpace(string(own))+" ] && exit 7")
	r.Confinement = isolator.Confinement{UID: 65534, GID: 65534, Cwd: "/"}
	runInCgroup(t, i, r)
}

// The plugin was killed while it prepared a container.
func TestHalfPrepared(t *testing.T) {
	t.Parallel()
	i, err := New(t.Context(), sdk.Host{DataDir: t.TempDir(), Logger: slog.Default()}, Config{Label: "runtime", Runtimes: map[string]Settings{"runc": {Path: "/bin/true"}}})
	if err != nil {
		t.Fatal(err)
	}
	c := isolator.Container{ID: "half", Instance: "test"}
	if _, err := i.Prepare(t.Context(), isolator.Spec{Container: c, Labels: map[string]string{"runtime": "runc"}}); err != nil {
		t.Fatal(err)
	}
	folder, err := i.Folder(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(folder, runtimeFile), 10); err != nil {
		t.Fatal(err)
	}
	removed(t, i, c)
	if exists(folder) {
		t.Errorf("%s is left", folder)
	}
}

// If only the holder is killed, the container keeps running and can be killed. Its exit status is unknown.
func TestHolderKilled(t *testing.T) {
	t.Parallel()
	i, pid := launched(t, "sleep 1000")
	c := isolator.Container{ID: "testholderkilled", Instance: "test"}
	if err := i.Start(t.Context(), isolator.StartRequest{Container: c}); err != nil {
		t.Error(err)
	}
	process, err := procfs.NewProc(pid)
	if err != nil {
		t.Fatal(err)
	}
	stat, err := process.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(stat.PPID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	ended := make(chan isolator.ExitStatus, 1)
	go func() {
		got, err := i.Wait(t.Context(), isolator.WaitRequest{Container: c})
		if err != nil {
			t.Error(err)
		}
		ended <- got
	}()
	select {
	case got := <-ended:
		t.Fatalf("Wait returns %+v while the container is running", got)
	case <-time.After(100 * time.Millisecond):
	}
	if err := i.Signal(t.Context(), isolator.SignalRequest{Container: c, Signal: int(syscall.SIGKILL)}); err != nil {
		t.Error(err)
	}
	if got := <-ended; got.Known {
		t.Errorf("Wait returns %+v", got)
	}
	removed(t, i, c)
}

// A runtime enters the working directory as root. A link in a volume that covers the sandbox must not lead the command past a closed folder.
func TestLinkInPlaceOfSandbox(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sandbox, other, cover := dir+"/sandboxes/own", dir+"/volumes/other", dir+"/cover"
	if err := errors.Join(
		os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755), os.MkdirAll(sandbox, 0o755), os.Mkdir(cover, 0o755), os.Symlink(other, cover+"/own"),
		os.Mkdir(dir+"/volumes", 0o700), os.Mkdir(other, 0o755), os.WriteFile(other+"/secret", []byte("secret"), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	i, r := prepared(t, sandbox, "cat secret")
	r.Plan.Mounts = []isolator.Mount{{Type: "bind", Source: cover, Destination: filepath.Dir(sandbox)}}
	r.Confinement = isolator.Confinement{UID: 65534, GID: 65534}
	c := r.Spec.Container
	defer removed(t, i, c)
	if _, err := i.Launch(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if err := i.Start(t.Context(), isolator.StartRequest{Container: c}); err != nil {
		t.Fatal(err)
	}
	status, err := i.Wait(t.Context(), isolator.WaitRequest{Container: c})
	stdout, _ := os.ReadFile(sandbox + "/stdout")
	stderr, _ := os.ReadFile(sandbox + "/stderr")
	if err != nil || status.Code != 1 || len(stdout) > 0 || !strings.Contains(string(stderr), "permission denied") {
		t.Errorf("the command ends with %+v, %v, and prints %q and %q", status, err, stdout, stderr)
	}
}

// A download may put a pipe, or another name of a file, in place of the output.
func TestReplacedOutput(t *testing.T) {
	t.Parallel()
	for refusal, replace := range map[string]func(path string) error{
		"not a regular file": func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"single name":        func(path string) error { return os.Link(filepath.Dir(path)+"/stderr", path) },
	} {
		i, r := prepared(t, t.TempDir(), "true")
		path := r.Spec.Sandbox + "/stdout"
		if err := errors.Join(os.Remove(path), replace(path)); err != nil {
			t.Fatal(err)
		}
		reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // so that a writer wouldn't wait
		if err != nil {
			t.Fatal(err)
		}
		if _, err := i.Launch(t.Context(), r); err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("got %v, want an error with %q", err, refusal)
		}
		reader.Close()
		removed(t, i, r.Spec.Container)
	}
}

// What a runtime leaves in its state for one container can't affect another one. Newer versions of crun have a cache there.
func TestContainersShareNoState(t *testing.T) {
	t.Parallel()
	i, first := prepared(t, t.TempDir(), "exit 0")
	path := filepath.Join(t.TempDir(), "runtime")
	script := "#!/bin/sh\ncase \"$*\" in *\" create \"*) mkdir \"$2/.cache\" || exit; esac\nexec " + i.config.Runtimes["runc"].Path + " \"$@\"\n"
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil { //nolint:gosec // a program
		t.Fatal(err)
	}
	i.config.Runtimes["runc"] = Settings{Path: path}
	second := first
	second.Spec.Container.ID += "-2"
	for _, r := range []isolator.LaunchRequest{first, second} {
		if _, err := i.Prepare(t.Context(), r.Spec); err != nil {
			t.Fatal(err)
		}
		if _, err := i.Launch(t.Context(), r); err != nil {
			t.Error(err)
		}
	}
	removed(t, i, first.Spec.Container)
	removed(t, i, second.Spec.Container)
	if left, err := os.ReadDir(filepath.Join(i.data, "state", "test", "runc")); err != nil || len(left) > 0 {
		t.Errorf("the runtime's state has %v, %v", left, err)
	}
}
