//go:build linux

package e2e

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/volumedriver"
)

// withDrivers is a site whose agents have some of Docker's volume drivers, and call them as mode says.
func withDrivers(mode string, drivers ...string) func(*cluster.Cluster) string {
	return func(c *cluster.Cluster) string {
		return c.Plugin("volume", "dvdcli", fmt.Sprintf("drivers = [\"%s\"]\n  config {\n    mode   = %q\n    dvdcli = %q\n  }",
			strings.Join(drivers, `", "`), mode, filepath.Join(cluster.Suite.Root, "test/volumedriver/dvdcli")))
	}
}

// driverOptions sets the driver_options of the task's volume.
func driverOptions(pairs ...string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		options := &mesos.Parameters{}
		for _, pair := range pairs {
			key, value, _ := strings.Cut(pair, "=")
			options.Parameter = append(options.Parameter, &mesos.Parameter{Key: &key, Value: &value})
		}
		t.Container.Volumes[0].Source.DockerVolume.DriverOptions = options
	}
}

// rclone is `rclone serve docker` with a remote "data" that is a folder.
type rclone struct {
	t           *testing.T
	dir, driver string
	process     *exec.Cmd
}

func startRclone(t *testing.T) *rclone {
	t.Helper()
	dir := t.TempDir()
	r := &rclone{t: t, dir: dir, driver: "rclone-" + filepath.Base(filepath.Dir(dir))}
	if err := os.Mkdir(r.data(), 0o777); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, dir, "rclone.conf", "[data]\ntype = alias\nremote = "+r.data()+"\n")
	if err := os.MkdirAll(volumedriver.Sockets, 0o755); err != nil {
		t.Fatal(err)
	}
	r.start()
	t.Cleanup(func() { r.stop(syscall.SIGTERM) })
	return r
}

func (r *rclone) data() string { return filepath.Join(r.dir, "data") }

func (r *rclone) start() {
	r.t.Helper()
	socket := filepath.Join(volumedriver.Sockets, r.driver+".sock")
	r.process = exec.Command("rclone", "serve", "docker", "--config", filepath.Join(r.dir, "rclone.conf"), "--cache-dir", filepath.Join(r.dir, "cache"),
		"--base-dir", filepath.Join(r.dir, "volumes"), "--socket-addr", socket)
	r.process.Stderr = os.Stderr
	if err := r.process.Start(); err != nil {
		r.t.Fatalf("%v; run scripts/deps", err)
	}
	cluster.Eventually(r.t, "rclone listens", func() error {
		_, err := os.Stat(socket)
		return err
	})
}

func (r *rclone) stop(s syscall.Signal) {
	_ = r.process.Process.Signal(s)
	_ = r.process.Wait()
	_ = os.Remove(filepath.Join(volumedriver.Sockets, r.driver+".sock"))
}

// mounts lists the volumes that are mounted.
func (r *rclone) mounts() error {
	text, err := os.ReadFile("/proc/self/mountinfo")
	if err == nil && strings.Contains(string(text), r.dir) {
		return fmt.Errorf("there are mounts below %s", r.dir)
	}
	return err
}

// Tasks use a volume of a real driver, which is killed while they do. Other tasks can use the volume when it's back.
func TestRcloneVolumes(t *testing.T) {
	t.Parallel()
	r := startRclone(t)
	c := cluster.Start(t, cluster.Site{Isolators: withDrivers("api", r.driver)})
	a, f, g := c.Agents[0], cluster.Subscribe(t, c), newGate(t)
	shared := volume(r.driver, "shared", "data", mesos.Volume_RW)
	options := driverOptions("remote=data:", "allow-other=true")
	f.Run(cluster.Shell("writer", "echo hello >data/greeting; "+g.wait(), shared, options))
	f.Await("writer", mesos.TaskState_TASK_RUNNING)
	f.Run(cluster.Shell("reader", "until cat data/greeting; do sleep 0.1; done; touch data/x", volume(r.driver, "shared", "data", mesos.Volume_RO), cluster.User("nobody")))
	f.End("reader", "STARTING RUNNING FAILED")
	if out := f.SandboxFile(a, "reader", "stdout"); out != "hello\n" {
		t.Errorf("the reader prints %q", out)
	}
	if text, err := os.ReadFile(filepath.Join(r.data(), "greeting")); string(text) != "hello\n" {
		t.Errorf("the driver's folder has %q, %v", text, err)
	}
	r.stop(syscall.SIGKILL)
	r.start()
	f.Run(cluster.Shell("later", "cat data/greeting", shared, options))
	f.End("later", "STARTING RUNNING FINISHED")
	a.Kill()
	c.Restart(a)
	g.open(t)
	f.End("writer", "STARTING RUNNING FINISHED")
	cluster.Eventually(t, "the volume is unmounted", r.mounts)
}

// With dvdcli or without it, a volume belongs to the task's user if the site wants that.
func TestVolumeOwner(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"api", "dvdcli"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			d := volumedriver.Start(t)
			c := cluster.Start(t, cluster.Site{Isolators: withDrivers(mode, "other", d.Name), Agent: "  docker_volume_chown = true"})
			a, f := c.Agents[0], cluster.Subscribe(t, c)
			f.Run(cluster.Shell("task", "stat -c %U data && touch data/x", volume(d.Name, "data", "data", mesos.Volume_RW), driverOptions("size=1"), cluster.User("nobody")))
			f.End("task", "STARTING RUNNING FINISHED")
			if out := f.SandboxFile(a, "task", "stdout"); out != "nobody\n" {
				t.Errorf("the volume belongs to %q", out)
			}
			if got := d.Options("data"); got["size"] != "1" {
				t.Errorf("the driver gets the options %v", got)
			}
			cluster.Eventually(t, "the volume is unmounted", func() error { return unused(d, "data") })
		})
	}
}

// serveFolders starts a driver that takes a volume's name as a path below a folder, as drivers for shared file systems do.
func serveFolders(t *testing.T, top string) (driver string) {
	t.Helper()
	driver = "folders-" + strings.ToLower(rand.Text())
	volumedriver.Serve(t, driver, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked struct{ Name string }
		_ = json.NewDecoder(r.Body).Decode(&asked) // Plugin.Activate has no body
		path := filepath.Join(top, asked.Name)
		if err := os.MkdirAll(path, 0o755); err != nil {
			t.Error(err)
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"Implements": []string{"VolumeDriver"}, "Mountpoint": path})
	}))
	return driver
}

// A volume's name can't lead through a link in another volume. The task would get whatever folder of the machine the link points to.
func TestVolumeNameThroughLink(t *testing.T) {
	t.Parallel()
	machine, driver := t.TempDir(), serveFolders(t, t.TempDir())
	if err := os.Mkdir(filepath.Join(machine, "private"), 0o700); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Isolators: withDrivers("api", driver), Agent: "  docker_volume_chown = true"})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Output(a, "link", "ln -s "+machine+" data/link", volume(driver, "web-a", "data", mesos.Volume_RW), cluster.User("nobody"))
	f.Launch(cluster.Shell("thief", "touch data/planted", volume(driver, "web-a/link/private", "data", mesos.Volume_RW), cluster.User("nobody")))
	last := f.AwaitStatus("thief", "comes to an end", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if cluster.Exists(filepath.Join(machine, "private/planted")) {
		t.Error("the task has written to a folder that only root could enter")
	}
	if !strings.Contains(last.GetMessage(), "allow_slashes") {
		t.Errorf("the task ends with %s: %s", last.GetState(), last.GetMessage())
	}
}

// Containers of type DOCKER can name the driver of all their volumes, in a field or in a parameter.
func TestDockerVolumeDriver(t *testing.T) {
	t.Parallel()
	d, name := volumedriver.Start(t), serveApp(t)
	c := cluster.Start(t, cluster.Site{Isolators: withDrivers("api", d.Name)})
	a, f, g := c.Agents[0], cluster.Subscribe(t, c), newGate(t)
	f.Run(cluster.Shell("reader", g.wait()+"cat data/users", volume(d.Name, "shared", "data", mesos.Volume_RO)))
	f.Output(a, "field", "echo field >>/data/users", asDocker(name, false), func(t *mesos.TaskInfo) {
		t.Container.Docker.VolumeDriver = &d.Name
		t.Container.Volumes = []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), HostPath: proto.String("shared"), ContainerPath: proto.String("/data")}}
	})
	f.Output(a, "parameter", "echo parameter >>/data/users", asDocker(name, false), parameters("volume=shared:/data", "volume-driver="+d.Name))
	g.open(t)
	f.End("reader", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "reader", "stdout"); out != "field\nparameter\n" {
		t.Errorf("the driver's volume has %q", out)
	}
	cluster.Eventually(t, "the volume is unmounted", func() error { return unused(d, "shared") })
}

func unused(d *volumedriver.Driver, name string) error {
	if users := d.Users(name); len(users) > 0 {
		return fmt.Errorf("mounted by %v", users)
	}
	return nil
}

// The agent and its plugin are killed while a driver mounts a volume. It's unmounted later.
func TestDeathWhileMounting(t *testing.T) {
	t.Parallel()
	d, reached, proceed := volumedriver.Start(t), make(chan struct{}), make(chan struct{})
	d.Mounting = sync.OnceFunc(func() { close(reached); <-proceed })
	c := cluster.Start(t, cluster.Site{Isolators: withDrivers("api", d.Name)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("task", "true", volume(d.Name, "data", "data", mesos.Volume_RW)))
	<-reached
	a.Kill()
	close(proceed)
	cluster.Eventually(t, "the driver mounts the volume", func() error {
		if unused(d, "data") == nil {
			return fmt.Errorf("it isn't mounted")
		}
		return nil
	})
	c.Restart(a)
	f.End("task", "DROPPED")
	cluster.Eventually(t, "the volume is unmounted", func() error { return unused(d, "data") })
}

// A volume is left over, and its driver is gone for good. Other volumes can still be mounted.
func TestLeftoverOfMissingDriver(t *testing.T) {
	t.Parallel()
	d := volumedriver.Start(t)
	c := cluster.Start(t, cluster.Site{Isolators: withDrivers("api", d.Name)})
	a, f, g := c.Agents[0], cluster.Subscribe(t, c), newGate(t)
	f.Run(cluster.Shell("first", g.wait(), volume(d.Name, "data", "data", mesos.Volume_RW)))
	f.Await("first", mesos.TaskState_TASK_RUNNING)
	a.Kill()
	records, err := filepath.Glob(filepath.Join(a.WorkDir(), "plugins/volume-dvdcli/volumes/*/data@*"))
	if err != nil || len(records) != 1 {
		t.Fatalf("the plugin's records are %v, %v", records, err)
	}
	cluster.Write(t, filepath.Dir(records[0]), "old@absent", `{"driver":"absent","name":"old","id":"x","path":"/nowhere"}`)
	c.Restart(a)
	f.Run(cluster.Shell("second", "true", volume(d.Name, "other", "data", mesos.Volume_RW)))
	f.End("second", "STARTING RUNNING FINISHED")
	g.open(t)
	f.End("first", "STARTING RUNNING FINISHED")
}

// A task whose driver is missing, refuses or hangs fails with a message that says so, and the agent goes on.
func TestBadVolumeDrivers(t *testing.T) {
	t.Parallel()
	d := volumedriver.Start(t)
	hangs := d.Name + "-hangs"
	volumedriver.Serve(t, hangs, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	c := cluster.Start(t, cluster.Site{Isolators: withDrivers("api", "*"), Agent: `  launch_timeout = "9s"`}) // the plugin waits a minute for a driver
	f := cluster.Subscribe(t, c)
	for driver, want := range map[string]string{
		"absent": `there is no such volume driver on this machine`, hangs: fmt.Sprintf("driver %q: it is not available: not within the launch timeout", hangs),
	} {
		f.Launch(cluster.Shell(driver, "true", volume(driver, "data", "data", mesos.Volume_RW)))
		s := f.AwaitStatus(driver, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if !strings.Contains(s.GetMessage(), want) {
			t.Errorf("%s: %q, want %q", driver, s.GetMessage(), want)
		}
	}
	f.Run(cluster.Shell("good", "true", volume(d.Name, "data", "data", mesos.Volume_RW)))
	f.End("good", "STARTING RUNNING FINISHED")
	// One that can't unmount is asked again later, and the agent counts that.
	stuck, busy := d.Name+"-stuck", &atomic.Bool{}
	busy.Store(true)
	volumedriver.Serve(t, stuck, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/VolumeDriver.Unmount" && busy.Load() {
			fmt.Fprint(w, `{"Err": "the volume is busy"}`)
			return
		}
		d.ServeHTTP(w, r)
	}))
	f.Run(cluster.Shell("stuck", "true", volume(stuck, "other", "data", mesos.Volume_RW)))
	f.End("stuck", "STARTING RUNNING FINISHED")
	cluster.Eventually(t, "the agent counts the volume that it can't unmount", func() error {
		var metrics map[string]float64
		err := cluster.GetJSON(c.Agents[0].Address, "/metrics/snapshot", &metrics)
		if n := metrics["containerizer/mesos/container_destroy_errors"]; err == nil && n != 1 {
			return fmt.Errorf("there are %v errors", n)
		}
		return err
	})
	busy.Store(false)
	cluster.Eventually(t, "the volume is unmounted after all", func() error {
		if users := d.Users("other"); len(users) > 0 {
			return fmt.Errorf("it's mounted for %v", users)
		}
		return nil
	})
}
