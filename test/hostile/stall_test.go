//go:build linux

package hostile

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// staller is a tenant's server that delays a launch. It answers requests only after release has been called.
type staller struct {
	*depot
	waiting, dropped atomic.Int32 // requests
	release          func()
}

func newStaller(t *testing.T) *staller {
	s, released := &staller{depot: &depot{files: map[string][]byte{}}}, make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.waiting.Add(1)
		select {
		case <-released:
			w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
			_, _ = w.Write(s.files[r.URL.Path])
		case <-r.Context().Done():
			s.dropped.Add(1)
		}
	}))
	s.host, s.release = server.Listener.Addr().String(), sync.OnceFunc(func() { close(released) })
	t.Cleanup(func() { s.release(); server.Close() })
	return s
}

// stalledExecutor returns an executor that gets the URIs or the image that change would give a task.
func stalledExecutor(id, line string, change cluster.Change) *mesos.ExecutorInfo {
	e := cluster.CustomExecutor(id, line)
	t := &mesos.TaskInfo{Command: e.Command}
	change(t)
	e.Container = t.Container
	return e
}

func awaitSome(t *testing.T, what string, n *atomic.Int32) {
	t.Helper()
	cluster.Eventually(t, what, func() error {
		if n.Load() == 0 {
			return errors.New("not yet")
		}
		return nil
	})
}

// A tiny task keeps a starting executor alive. Its downloads must not keep the memory of a large task that was killed.
func TestStalledExecutorLosesMemory(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Agent: "fetcher_spare_memory = 0"}) // as in hardened.hcl
	f, zeros := cluster.Subscribe(t, c, as(mallory)), tarOf(&tar.Header{Name: "zeros", Size: 10 << 20})
	for id, fetch := range map[string]func(*staller) cluster.Change{
		"uri":   func(s *staller) cluster.Change { return s.uri("many.zip", zipOf(100_000)) },
		"image": func(s *staller) cluster.Change { return s.image("long", "zstd", zeros, zstdOf(zeros, 32<<20)) },
	} {
		s := newStaller(t)
		f.LaunchIn(stalledExecutor(id, "true", fetch(s)), cluster.Shell("large-"+id, "", requesting(256)), cluster.Shell("tiny-"+id, "", requesting(1)))
		awaitSome(t, "the download starts", &s.waiting)
		f.Kill("large-"+id, 0)
		f.Await("large-"+id, mesos.TaskState_TASK_KILLED)
		awaitSome(t, "the download is interrupted", &s.dropped)
		s.release()
		checkEnd(f, "tiny-"+id, "and has 33 MiB")
	}
}

// The other tasks still run. The executor starts without the killed task's volume.
func TestStalledExecutorStartsWithLess(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Resources: "cpus:4;mem:2048;disk:100;disk(mallory):1000"})
	f, s, v := cluster.Subscribe(t, c, as(mallory)), newStaller(t), mallorysVolume("v", 10)
	e := stalledExecutor("e", exampleExecutor("e").GetCommand().GetValue(), s.uri("file", []byte("content")))
	f.MustOperate(f.Offer(hasReservedDisk), cluster.Create(v), cluster.Launch(
		cluster.Shell("large", "", requesting(256), cluster.Using(v), cluster.In(e)),
		cluster.Shell("stays", "test -s file && ! test -e d", requesting(16), cluster.In(e))))
	awaitSome(t, "the download starts", &s.waiting)
	f.Kill("large", 0)
	awaitSome(t, "the download is interrupted", &s.dropped)
	s.release()
	checkEnd(f, "stays", "")
}

// A download that starts over must not find the files of its first attempt. They could be read-only, and wouldn't count toward its limits.
func TestStalledExecutorFetchesAgain(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	f, s := cluster.Subscribe(t, c, as(mallory)), newStaller(t)
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "lib/", Mode: 0o555}), w.WriteHeader(&tar.Header{Name: "lib/a", Mode: 0o444}), w.Close()); err != nil {
		t.Fatal(err)
	}
	prompt := newStaller(t)
	prompt.release()
	e := stalledExecutor("e", exampleExecutor("e").GetCommand().GetValue(), func(t *mesos.TaskInfo) {
		prompt.uri("lib.tar", archive.Bytes())(t)
		first := t.Command.Uris
		s.uri("file", nil)(t)
		t.Command.Uris = append(first, t.Command.Uris...)
	})
	f.LaunchIn(e, cluster.Shell("large", "", requesting(256)), cluster.Shell("stays", "test -f lib/a && test -w . && test -s stderr", requesting(16)))
	awaitSome(t, "the second download starts", &s.waiting)
	f.Kill("large", 0)
	awaitSome(t, "the download is interrupted", &s.dropped)
	s.release()
	checkEnd(f, "stays", "")
}

// mountDisk is a cluster with one MOUNT disk, which both tenants may reserve.
type mountDisk struct {
	*cluster.Cluster
	root string
}

func startWithMountDisk(t *testing.T) mountDisk {
	root := t.TempDir()
	c := configure(t, cluster.Site{Resources: fmt.Sprintf(`[{"name":"cpus","type":"SCALAR","scalar":{"value":4}},
		{"name":"disk","type":"SCALAR","scalar":{"value":100}},
		{"name":"disk","type":"SCALAR","scalar":{"value":10},"disk":{"source":{"type":"MOUNT","mount":{"root":%q}}}}]`, root)})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"mallory": {"roles": ["mallory"], "users": ["nobody"], "reserve": true}, "shop": {"roles": ["shop"], "users": ["nobody"], "reserve": true}}}`)
	c.Start()
	return mountDisk{c, root}
}

// subscribe returns a tenant's framework, the disk with its reservation, and its volume there.
func (d mountDisk) subscribe(t *testing.T, who cluster.Login) (f *cluster.Framework, space, volume *mesos.Resource) {
	space = cluster.Disk(10, who.Principal)
	space.Reservations[0].Principal = &who.Principal
	space.Disk = &mesos.Resource_DiskInfo{Source: &mesos.Resource_DiskInfo_Source{
		Type: mesos.Resource_DiskInfo_Source_MOUNT.Enum(), Mount: &mesos.Resource_DiskInfo_Source_Mount{Root: &d.root},
	}}
	volume = cluster.Volume("d", space)
	volume.Disk.Persistence.Principal = &who.Principal
	return cluster.Subscribe(t, d.Cluster, as(who), cluster.Capable(mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT)), space, volume
}

// storeSecret has the shop take the disk, and write a file to its volume.
func (d mountDisk) storeSecret(t *testing.T) {
	victim, space, v := d.subscribe(t, shop)
	free := cluster.Edited(space, func(r *mesos.Resource) { r.Reservations = nil })
	victim.MustOperate(victim.OfferWith(free), cluster.Reserve(space), cluster.Create(v),
		cluster.Launch(cluster.Shell("write", "echo precious >d/secret", cluster.Using(v))))
	checkEnd(victim, "write", "")
}

// By the time a stalled executor mounts the disk of a killed task, another tenant has a volume there.
func TestStalledExecutorLosesMountDisk(t *testing.T) {
	t.Parallel()
	d, s := startWithMountDisk(t), newStaller(t)
	f, space, v := d.subscribe(t, mallory)
	e := stalledExecutor("e", "cat d/secret", s.uri("file", nil))
	f.MustOperate(f.OfferWith(), cluster.Reserve(space), cluster.Create(v),
		cluster.Launch(cluster.Shell("first", "", cluster.Using(v), cluster.In(e)), cluster.Shell("tiny", "", cluster.In(e))))
	awaitSome(t, "the download starts", &s.waiting)
	f.Kill("first", 0)
	f.MustOperate(f.OfferWith(v), cluster.Destroy(v), cluster.Unreserve(space))
	f.StepAside()
	d.storeSecret(t)

	s.release()
	checkEnd(f, "tiny", "the MOUNT disk of a task that has ended")
	f.AwaitEvent("the executor ends", func(e *scheduler.Event) bool { return e.GetFailure() != nil })
	if out := f.SandboxFile(d.Agents[0], "e", "stdout"); strings.Contains(out, "precious") {
		t.Errorf("the executor has read %q", out)
	}
}

// An executor keeps the MOUNT disk of an ended task for a few seconds. A nested container would find the next owner's volume at the same path.
func TestNestedContainerMissesNextVolume(t *testing.T) {
	t.Parallel()
	d := startWithMountDisk(t)
	f, space, v := d.subscribe(t, mallory)
	e := exampleExecutor("e")
	f.MustOperate(f.OfferWith(), cluster.Reserve(space), cluster.Create(v),
		cluster.Launch(cluster.Shell("first", "true", cluster.Using(v), cluster.In(e)), cluster.Shell("stays", "exec sleep 1000", cluster.In(e))))
	thief := f.ContainerOf("stays") + ".thief"
	checkEnd(f, "first", "")
	f.MustOperate(f.OfferWith(v), cluster.Destroy(v), cluster.Unreserve(space))
	f.StepAside()
	d.storeSecret(t)

	api := cluster.AgentAPI{T: t, Address: d.Agents[0].Address, Header: mallory.Header()}
	r, err := api.Try(cluster.ContainerCall(launchContainer, thief, cluster.Running("cat loot/secret; echo stolen >loot/secret"), `"container":{
		"type":"MESOS","volumes":[{"mode":"RW","container_path":"loot","source":{"type":"SANDBOX_PATH","sandbox_path":{"type":"PARENT","path":"d"}}}]}`))
	if r.Status == http.StatusOK {
		api.Must(cluster.ContainerCall("WAIT_CONTAINER", thief), http.StatusOK, "")
		t.Errorf("the container has read %q", f.SandboxFile(d.Agents[0], "e", "containers/thief/stdout"))
	} else if r.Status != http.StatusBadRequest {
		t.Errorf("got %d %s: %v", r.Status, r.Body, err)
	}
	if now, err := os.ReadFile(d.root + "/mezzo-volume/secret"); string(now) != "precious\n" {
		t.Errorf("the shop's file has %q: %v", now, err)
	}
}
