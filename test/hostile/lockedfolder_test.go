//go:build linux

package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// lockFolder keeps a folder locked in the kernel until unlock is called. A task does that by starving a thread that lists the folder.
// This is more reliable: it lists the folder into memory that the kernel has to wait for.
func lockFolder(t *testing.T, path string) (unlock func()) {
	t.Helper()
	folder, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	faults, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC, 0, 0)
	if errno != 0 {
		t.Fatal("userfaultfd:", errno)
	}
	ioctl := func(request uintptr, argument [4]uint64) {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, faults, request, uintptr(unsafe.Pointer(&argument))); errno != 0 {
			t.Fatal("set up userfaultfd:", errno)
		}
	}
	const handshake, version, register, missingPages = 0xc018aa3f, 0xaa, 0xc020aa00, 1
	ioctl(handshake, [4]uint64{version})
	ioctl(register, [4]uint64{uint64(uintptr(unsafe.Pointer(&page[0]))), uint64(len(page)), missingPages})
	go func() {
		_, _ = unix.Getdents(int(folder.Fd()), page)
		_, _ = folder.Close(), unix.Munmap(page)
	}()
	if _, err := unix.Read(int(faults), make([]byte, 32)); err != nil { // returns once the kernel waits for the page
		t.Fatal(err)
	}
	go os.Mkdir(filepath.Join(path, "new"), 0o755) //nolint:errcheck // readers have to wait behind this writer
	cluster.Eventually(t, "a writer waits", func() error { return waitsIn(os.Getpid(), unix.SYS_MKDIRAT) })
	return func() { _ = unix.Close(int(faults)) }
}

// waitsIn returns an error unless a thread of the process is waiting in a system call.
func waitsIn(pid, call int) error {
	if threadsIn(pid, call) == 0 {
		return fmt.Errorf("no thread is waiting in system call %d", call)
	}
	return nil
}

// threadsIn counts the threads of a process that are waiting in a system call.
func threadsIn(pid, call int) (n int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", pid))
	for _, name := range threads {
		if text, _ := os.ReadFile(name); strings.HasPrefix(string(text), fmt.Sprint(call, " ")) {
			n++
		}
	}
	return n
}

// A task keeps its volume locked, so the agent can't give it to the user of another task. If each killed launch left a thread behind,
// Go would end the agent at 10,000.
func TestKilledLaunchesOnLockedVolume(t *testing.T) {
	c := configure(t, cluster.Site{Agent: "docker_volume_chown = true", Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("volume", "local", "config {\n size = 0\n}")
	}})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"mallory": {"roles": ["mallory"], "users": ["nobody"], "volumes": ["local/mallory-"]},
		"shop": {"roles": ["shop"], "users": ["nobody"], "volumes": ["local/shop-"]}}}`)
	c.Start()
	with := func(volume string) cluster.Change {
		return func(task *mesos.TaskInfo) {
			task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{{
				Mode: mesos.Volume_RW.Enum(), ContainerPath: new("v"), Source: &mesos.Volume_Source{
					Type:         mesos.Volume_Source_DOCKER_VOLUME.Enum(),
					DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: new("local"), Name: &volume},
				},
			}}}
		}
	}
	f, agent := cluster.Subscribe(t, c, as(mallory)), c.Agents[0].PID()
	f.Run(cluster.Shell("locks", "exec sleep 1000", with("mallory-v")))
	command := cluster.ProcessesOf(t, f.Latest("locks"))[1]
	defer lockFolder(t, fmt.Sprintf("/proc/%d/cwd/v", command.PID))()

	const most = 16 // launcher.blockedAtOnce
	for i := range most {
		f.Launch(cluster.Shell(fmt.Sprint(i), "true", with("mallory-v")))
		cluster.Eventually(t, "the launch waits", func() error {
			if n := threadsIn(agent, unix.SYS_FCHOWNAT); n <= i {
				return fmt.Errorf("only %d threads wait", n)
			}
			return nil
		})
		f.Kill(fmt.Sprint(i), 0)
		f.Await(fmt.Sprint(i), mesos.TaskState_TASK_KILLED)
	}
	f.Launch(cluster.Shell("one-more", "true", with("mallory-v")))
	f.StepAside()
	cluster.Subscribe(t, c, as(shop)).Run(cluster.Shell("works", "exec sleep 1000", with("shop-v")))
	if n := threadsIn(agent, unix.SYS_FCHOWNAT); n > most {
		t.Errorf("%d threads wait for the volume, want at most %d", n, most)
	}
}

// A task keeps its sandbox locked, and the runtime waits for it. The runtime's process can't end, but the next agent takes over anyway.
func TestRestartWithLockedSandbox(t *testing.T) {
	c := start(t, cluster.Site{})
	a := c.Agents[0]
	bystander := cluster.Subscribe(t, c, as(shop))
	bystander.Run(cluster.Sleeper("stays"))
	bystander.StepAside()
	f := cluster.Subscribe(t, c, as(mallory))
	// The runtime opens stderr for each check. It needs the lock for that only if the kernel hasn't cached the name.
	check := "mkdir gate; mv stderr old; touch gate/reached; until test -e gate/open; do sleep 0.05; done"
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("locks", "exec sleep 1000", func(task *mesos.TaskInfo) {
		task.Check = &mesos.CheckInfo{
			Type: mesos.CheckInfo_COMMAND.Enum(), DelaySeconds: new(0.0), IntervalSeconds: new(0.1), TimeoutSeconds: new(600.0),
			Command: &mesos.CheckInfo_Command{Command: &mesos.CommandInfo{Value: &check}},
		}
	}))
	f.Await("locks", mesos.TaskState_TASK_RUNNING)
	f.StepAside()
	var sandbox string
	cluster.Eventually(t, "the first check runs", func() error {
		found, _ := filepath.Glob(filepath.Join(a.Dir, "work/slaves/*/frameworks/*/executors/*/runs/*/gate/reached"))
		if len(found) == 0 {
			return os.ErrNotExist
		}
		sandbox = filepath.Dir(filepath.Dir(found[0]))
		return nil
	})
	defer lockFolder(t, sandbox)()
	cluster.Write(t, sandbox+"/gate", "open", "")
	var plugins []struct {
		Name string
		PID  int
	}
	if err := cluster.GetJSON(a.Address, "/plugins", &plugins, c.Site.Operator.Header()...); err != nil || plugins[len(plugins)-1].Name != "linux" {
		t.Fatal(plugins, err)
	}
	old := plugins[len(plugins)-1].PID
	cluster.Eventually(t, "the runtime waits for the sandbox", func() error { return waitsIn(old, unix.SYS_OPENAT) })
	a.End(syscall.SIGTERM)

	c.Restart(a)
	bystander.StepBack()
	bystander.Run(cluster.Sleeper("new"))
	bystander.Kill("stays", 0)
	bystander.Await("stays", mesos.TaskState_TASK_KILLED)
	if err := waitsIn(old, unix.SYS_OPENAT); err != nil {
		t.Error("the old runtime is no longer waiting:", err)
	}
}
