//go:build windows

package hcs

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/Microsoft/go-winio"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// publish puts an image with versions for some builds into a new registry, and returns its name.
func publish(t *testing.T, builds ...int) string {
	t.Helper()
	return publishWith(t, v1.Config{User: "ContainerUser", Env: []string{"FROM_IMAGE=image"}}, builds...)
}

func publishWith(t *testing.T, c v1.Config, builds ...int) string {
	t.Helper()
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	var index v1.ImageIndex = empty.Index
	for _, b := range builds {
		config := &v1.ConfigFile{
			OS: "windows", Architecture: runtime.GOARCH, OSVersion: version(b), RootFS: v1.RootFS{Type: "layers"},
			Config: c,
		}
		image, err := mutate.ConfigFile(empty.Image, config)
		check(t, err)
		for _, l := range layers(b) {
			image, err = mutate.AppendLayers(image, static.NewLayer(l, types.DockerUncompressedLayer))
			check(t, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	reference, err := name.ParseReference(server.Listener.Addr().String() + "/app:1")
	check(t, err)
	check(t, remote.WriteIndex(reference, index))
	return reference.Name()
}

// inImage returns a task that runs this program in a container of Docker's kind.
func inImage(t *testing.T, id, image string, changes ...cluster.Change) *mesos.TaskInfo {
	t.Helper()
	task := cluster.Program(id, acting("wait"), changes...)
	task.Command.Arguments = task.Command.Arguments[1:]
	task.Container = &mesos.ContainerInfo{}
	check(t, cluster.JSON.Unmarshal(fmt.Appendf(nil, `{"type": "DOCKER", "docker": {"image": %q, "network": "BRIDGE"},
		"volumes": [{"host_path": %q, "container_path": "C:\\tools", "mode": "RO"}]}`, image, filepath.Dir(self)), task.Container))
	return task
}

// A real agent pulls an image and runs it next to a job object. The container has an address, volumes, checks, statistics, exec
// and attach, and outlives the agent.
func TestCluster(t *testing.T) {
	t.Parallel()
	s, image := newStandIn(t), publish(t, 17763, build)
	c := cluster.Start(t, cluster.Site{Env: []string{"HCS_STAND_IN=" + s.dir}, Plugins: `plugin "isolator" "hcs" { env = ["HCS_STAND_IN"] }`})
	here := "hostname=" + c.Agent.Name
	r := c.Mezzo("run", "--constraint", here, "--image", image, "--", `type C:\app\version&& echo %FROM_IMAGE% %MESOS_SANDBOX%&& exit 300`)
	if r.Status != 300 || strings.TrimSpace(r.Stdout) != `3image C:\mesos\sandbox` {
		t.Fatal(r)
	}
	contains(t, c.Mezzo("run", "--constraint", here, "--image", publish(t, 17763), "--", "rem").Stderr, "is for Windows 10.0.17763", "isolation=hyperv")

	listener, err := net.Listen("tcp", "127.0.1.2:0") // the first address of the stand-in
	check(t, err)
	defer listener.Close()
	f := c.Subscribe()
	web := inImage(t, "web", image, cluster.Check(&mesos.CheckInfo{
		Type: mesos.CheckInfo_TCP.Enum(), IntervalSeconds: new(60.0), Tcp: &mesos.CheckInfo_Tcp{Port: new(uint32(listener.Addr().(*net.TCPAddr).Port))},
	}))
	f.Launch(web, cluster.Shell("plain", "rem"))
	f.End("plain", "STARTING RUNNING FINISHED")
	network := f.Await("web", mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetNetworkInfos()[0]
	expect(t, "the address", network.GetName()+" "+network.GetIpAddresses()[0].GetIpAddress(), "bridge 127.0.1.2")
	expect(t, "the check", f.AwaitCheck("web").GetTcp().GetSucceeded(), true)
	f.Launch(inImage(t, "thief", image, cluster.Fetching(&mesos.CommandInfo_URI{Value: &c.Agent.Config})))
	contains(t, f.End("thief", "FAILED").GetMessage(), "can't fetch the machine's files")
	data := cluster.Volume("data", cluster.Disk(10, cluster.Role))
	f.MustOperate(f.Roomy(), cluster.Reserve(cluster.Disk(10, cluster.Role)), cluster.Create(data))
	f.Operate(f.OfferWith(data, cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 32)), cluster.Launch(inImage(t, "killed", image, cluster.Using(data))))
	contains(t, s.document("containers", f.ContainerOf("killed")), `\\data","ContainerPath":"C:\\mesos\\sandbox\\data"`)
	expect(t, "containers", s.calls("HcsCreateComputeSystem"), 3)

	c.Agent.Kill()
	c.Restart()
	f.Kill("killed", time.Hour)
	f.End("killed", "STARTING RUNNING KILLED")
	visit(t, c, f)
	expect(t, "the message", f.End("web", "STARTING RUNNING FAILED").GetMessage(), "Command exited with status 3")
	s.checkEmpty(filepath.Join(c.Agent.WorkDir(), "plugins", "isolator-hcs"))
}

// A task that can write to a host folder could replace a subfolder with a link just as another task is about to mount that subfolder.
func TestHostPathStays(t *testing.T) {
	t.Parallel()
	s, image := newStandIn(t), publish(t, build)
	c := cluster.Start(t, cluster.Site{Env: []string{"HCS_STAND_IN=" + s.dir}, Plugins: `plugin "isolator" "hcs" { env = ["HCS_STAND_IN"] }`})
	f, folder := c.Subscribe(), filepath.Join(cluster.Folder(t), "part")
	check(t, os.Mkdir(folder, 0o755))
	task := inImage(t, "mounts", image)
	task.Container.Volumes = append(task.Container.Volumes, &mesos.Volume{HostPath: &folder, ContainerPath: new(`C:\part`), Mode: mesos.Volume_RW.Enum()})
	f.Launch(task)
	cluster.Eventually(t, "the agent has checked the path, and the plugin unpacks the image", func() error {
		_, err := os.Stat(filepath.Join(c.Agent.WorkDir(), `plugins\isolator-hcs\layers`))
		return err
	})
	if os.Rename(folder, folder+"-moved") == nil || os.Remove(folder) == nil {
		t.Fatal("a link can take the folder's place")
	}
	f.Await("mounts", mesos.TaskState_TASK_RUNNING)
	files, _ := filepath.Glob(filepath.Join(folder, "*"))
	for _, file := range files {
		_ = os.Remove(file)
	}
	if makeJunction(folder, t.TempDir()) == nil {
		t.Fatal("the folder can become a link in place")
	}
	f.Kill("mounts", time.Hour)
	f.End("mounts", "STARTING RUNNING KILLED")
	cluster.Eventually(t, "the folder is released", func() error { return os.Remove(folder) })
}

// makeJunction turns an empty folder into a junction. That takes only the right to write its attributes, which no open handle can deny.
func makeJunction(path, target string) error {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	folder, err := winio.OpenForBackup(path, windows.FILE_WRITE_ATTRIBUTES, share, windows.OPEN_EXISTING)
	if err != nil {
		return err
	}
	defer folder.Close()
	point := winio.EncodeReparsePoint(&winio.ReparsePoint{Target: target, IsMountPoint: true})
	return windows.DeviceIoControl(windows.Handle(folder.Fd()), windows.FSCTL_SET_REPARSE_POINT, &point[0], uint32(len(point)), nil, 0, new(uint32), nil)
}

// The folder can also become a link after the agent has checked it, while the image is being unpacked.
func TestHostPathBecomesJunction(t *testing.T) {
	t.Parallel()
	s, image := newStandIn(t), publish(t, build)
	c := cluster.Start(t, cluster.Site{Env: []string{"HCS_STAND_IN=" + s.dir}, Plugins: `plugin "isolator" "hcs" { env = ["HCS_STAND_IN"] }`})
	f, target := c.Subscribe(), cluster.Folder(t) // it's removed after the junction
	folder := filepath.Join(cluster.Folder(t), "part")
	check(t, os.Mkdir(folder, 0o755))
	task := inImage(t, "mounts", image)
	task.Container.Volumes = append(task.Container.Volumes, &mesos.Volume{HostPath: &folder, ContainerPath: new(`C:\part`), Mode: mesos.Volume_RW.Enum()})
	f.Launch(task)
	cluster.Eventually(t, "the agent has checked the path, and the plugin unpacks the image", func() error {
		_, err := os.Stat(filepath.Join(c.Agent.WorkDir(), `plugins\isolator-hcs\layers`))
		return err
	})
	if makeJunction(folder, target) != nil { // it's too late, and that is safe, too
		f.Await("mounts", mesos.TaskState_TASK_RUNNING)
		f.Kill("mounts", time.Hour)
		f.End("mounts", "STARTING RUNNING KILLED")
		return
	}
	contains(t, f.Await("mounts", mesos.TaskState_TASK_FAILED).GetMessage(), "mount "+folder)
}

// visit measures the task web, runs a command in it, and lets it end while a client is attached.
func visit(t *testing.T, c *cluster.Cluster, f *cluster.Framework) {
	t.Helper()
	cluster.Eventually(t, "the container is measured", func() error {
		var all []struct{ Statistics map[string]float64 }
		err := cluster.GetJSON(c.Agent.Address, "/monitor/statistics", &all)
		if err == nil && (len(all) != 1 || all[0].Statistics["net_rx_bytes"] != 300 || all[0].Statistics["mem_limit_bytes"] != 32<<20) {
			err = fmt.Errorf("got %v", all)
		}
		return err
	})
	cat := exec.Command(cluster.Path(t, "mezzo"), append([]string{"--master", c.Address, "exec", "-i", "web", "--"}, acting("cat")...)...)
	cat.Stdin = strings.NewReader("typed")
	out, _ := cat.CombinedOutput()
	expect(t, "mezzo exec", fmt.Sprint(string(out), " ", cat.ProcessState.ExitCode()), "typed 9")
	sandboxes, _ := filepath.Glob(filepath.Join(c.Agent.WorkDir(), `slaves\*\frameworks\*\executors\web\runs\*-*`))
	attached := cluster.AgentAPI{T: t, Address: c.Agent.Address}.Open(cluster.ContainerCall("ATTACH_CONTAINER_OUTPUT", f.ContainerOf("web")))
	cluster.Write(t, sandboxes[0], "done", "")
	var output []byte
	for records := recordio.NewReader(attached, 1<<20); ; {
		var message agent.ProcessIO
		record, err := records.Next()
		if err != nil {
			break
		}
		check(t, cluster.JSON.Unmarshal(record, &message))
		output = append(output, message.GetData().GetData()...)
	}
	contains(t, string(output), "done")
}
