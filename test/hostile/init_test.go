//go:build linux

package hostile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task can reach mezzo-init's executable by running /proc/self/exe. While the task has the file open for writing, no container can start.
func TestInitIsReadOnly(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	info, err := os.Stat(fmt.Sprintf("/proc/%d/exe", newBystander(t, c).status.GetContainerStatus().GetExecutorPid()))
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode()&0o222 != 0 {
		t.Errorf("mezzo-init has the mode %v", info.Mode())
	}
}

// A task can make mezzo-init's work for it as expensive as it likes. Outside of the task's cgroups, that would take CPU time from the agent.
func TestTaskPaysForItsInit(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory))
	const write = "head -c 2000000 /dev/zero; exec sleep 1000"
	f.Run(
		cluster.Shell("terminal", write, func(t *mesos.TaskInfo) {
			t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), TtyInfo: &mesos.TTYInfo{}}
		}),
		cluster.Shell("signed", `exec /usr/bin/python3 -Sc '
import socket, time
s = socket.socket()
for _ in range(4000): s.listen()
time.sleep(1000)'`, func(t *mesos.TaskInfo) {
			t.Command.Environment = &mesos.Environment{Variables: []*mesos.Environment_Variable{{Name: new("MEZZO_TCP_KEY"), Value: new("at least sixteen bytes")}}}
		}),
		cluster.Sleeper("output"), cluster.Sleeper("input"),
	)
	api := cluster.AgentAPI{T: t, Address: a.Address, Header: mallory.Header()}
	output := api.Open(cluster.ContainerCall(launchSession, f.ContainerOf("output")+".x", cluster.Running(write)))
	if _, err := io.CopyN(io.Discard, output, 2000000); err != nil {
		t.Fatal(err)
	}
	reader := f.ContainerOf("input") + ".x"
	api.Open(cluster.ContainerCall(launchSession, reader, cluster.Running("cat >/dev/null; exec sleep 1000")))
	data := fmt.Sprintf(`{"type":"DATA","data":{"type":"STDIN","data":%q}}`, strings.Repeat("A", 40000))
	api.Must(cluster.InputRecords(reader, slices.Repeat([]string{data}, 60)...), 200, "")

	for _, task := range []string{"terminal", "signed", "output", "input"} {
		var inside, outside int
		cluster.Eventually(t, "mezzo-init works for "+task, func() error {
			if inside, outside = readByInits(a.Cgroups(f.ContainerOf(task))); inside+outside < 1000000 {
				return fmt.Errorf("it has read only %d bytes", inside+outside)
			}
			return nil
		})
		if outside > inside/10 {
			t.Errorf("%s: mezzo-init has read %d bytes in the task's cgroups, and %d outside", task, inside, outside)
		}
	}
}

// mezzo-init keeps a copy of the task's variables for each command check. The task's memory limit must cover those.
func TestTaskPaysForItsVariables(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory))
	command, never := &mesos.CommandInfo{Value: new("true")}, new(1e6)
	task := cluster.Program("large", []string{"/bin/sleep", "1000"},
		cluster.Check(&mesos.CheckInfo{Type: mesos.CheckInfo_COMMAND.Enum(), DelaySeconds: never, Command: &mesos.CheckInfo_Command{Command: command}}),
		cluster.Health(&mesos.HealthCheck{Type: mesos.HealthCheck_COMMAND.Enum(), DelaySeconds: never, Command: command}))
	env := &mesos.Environment{}
	for i := range 16 {
		env.Variables = append(env.Variables, &mesos.Environment_Variable{Name: new(fmt.Sprint("V", i)), Value: new(strings.Repeat("x", 100_000))})
	}
	task.Command.Environment = env
	f.Launch(task)
	pid := f.Await("large", mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetExecutorPid()
	number := func(path, name string) (n int) {
		b, _ := os.ReadFile(path) // most cgroups don't have it
		_, after, _ := strings.Cut(string(b), name)
		_, _ = fmt.Sscan(after, &n)
		return n
	}
	used, charged := number(fmt.Sprintf("/proc/%d/status", pid), "RssAnon:")<<10, 0
	for _, folder := range a.Cgroups(f.ContainerOf("large")) {
		charged += number(folder+"/memory.usage_in_bytes", "") + number(folder+"/memory.current", "")
	}
	if used == 0 || used-charged > 2<<20 {
		t.Errorf("mezzo-init uses %d KiB, but the task is charged for only %d KiB", used>>10, charged>>10)
	}
}

// When a nested container ends, mezzo-init looks at all processes of the group. With thousands of zombies, that takes long.
func TestGroupPaysForSearches(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(mallory))
	f.LaunchGroup(cluster.DefaultExecutor("group"), cluster.Sleeper("long"), cluster.Shell("short", "true"))
	f.Await("short", mesos.TaskState_TASK_FINISHED)
	root, _, _ := strings.Cut(f.ContainerOf("long"), ".")
	if inside, outside := threadsOfInits(c.Agents[0].Cgroups(root)); len(inside) == 0 {
		t.Errorf("the group didn't pay for the search: all %d threads of mezzo-init are outside its cgroups", len(outside))
	}
}

// A task can keep the namespaces of its group's other tasks open after they have ended, so the agent must not pay for those.
func TestGroupPaysForNamespaces(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(mallory))
	f.LaunchGroup(cluster.DefaultExecutor("group"), cluster.Sleeper("first"))
	f.Await("first", mesos.TaskState_TASK_RUNNING)
	root, _, _ := strings.Cut(f.ContainerOf("first"), ".")
	all := c.Agents[0].Cgroups(root)
	at := slices.IndexFunc(all, func(folder string) bool { return strings.HasPrefix(folder, "/sys/fs/cgroup/memory") })
	if at < 0 {
		t.Skip("with cgroups version 2, all of mezzo-init is in the group's cgroup")
	}
	list := func(file string) []string {
		b, err := os.ReadFile(all[at] + "/" + file)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(b))
	}
	// The cgroup has each process's first thread. It must also have the thread of mezzo-init that creates namespaces.
	if threads, processes := list("tasks"), list("cgroup.procs"); len(threads) <= len(processes) {
		t.Errorf("the memory cgroup has the threads %v of the processes %v, want one more", threads, processes)
	}
}

// readByInits returns how many bytes mezzo-init's threads have read, inside and outside the container's CPU cgroup.
func readByInits(cgroups []string) (inside, outside int) {
	sum := func(threads []string) (total int) {
		for _, thread := range threads {
			var n int
			b, _ := os.ReadFile(thread + "/io") // it may have ended
			_, _ = fmt.Sscanf(string(b), "rchar: %d", &n)
			total += n
		}
		return total
	}
	in, out := threadsOfInits(cgroups)
	return sum(in), sum(out)
}

// threadsOfInits returns the /proc folders of mezzo-init's threads, inside and outside the container's CPU cgroup. It leaves
// out first threads, which set the container up.
func threadsOfInits(cgroups []string) (inside, outside []string) {
	read := func(path string) string {
		b, _ := os.ReadFile(path) // processes may end
		return string(b)
	}
	cpu := regexp.MustCompile(`(?m):(cpu(,.*)?)?:.*$`) // in either version of cgroups
	for pid := range strings.FieldsSeq(read(cgroups[0] + "/cgroup.procs")) {
		threads, _ := filepath.Glob("/proc/" + pid + "/task/*")
		for _, thread := range threads {
			switch {
			case filepath.Base(thread) == pid || read("/proc/"+pid+"/comm") != "mezzo-init\n":
			case cpu.FindString(read(thread+"/cgroup")) == cpu.FindString(read("/proc/"+pid+"/cgroup")):
				inside = append(inside, thread)
			default:
				outside = append(outside, thread)
			}
		}
	}
	return inside, outside
}
