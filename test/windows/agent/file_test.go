//go:build windows

package agent

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Tasks run, and their files can be read and removed, even if the sandbox's path has more than 260 characters.
func TestLongPaths(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{WorkDir: strings.Repeat("w", 100), Agent: "max_sandboxes_per_principal = 1"})
	id := strings.Repeat("t", 200)
	uri := &mesos.CommandInfo_URI{Value: new(cluster.Write(t, r.a.Dir, "in.txt", "deep"))}
	expect(t, "the output", r.finish(cluster.Shell(id, "type in.txt", cluster.Fetching(uri))), "deep")
	sandboxes, _ := filepath.Glob(filepath.Join(r.a.WorkDir(), `slaves\*\frameworks\*\executors`, id, `runs\*`))
	if len(sandboxes) != 1 || len(sandboxes[0]) < 400 {
		t.Fatalf("sandboxes: %q", sandboxes)
	}
	r.finish(cluster.Shell("next", "rem"))
	until(t, "the sandbox is removed", func() bool { return !cluster.Exists(sandboxes[0]) })
}

// Ids that Windows doesn't allow as file names work, except those with a backslash.
func TestTaskIDs(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	for i, id := range []string{"CON", "nul.txt", "C:task", "what?", "dot.", "...", "task", "TASK"} {
		expect(t, id, r.finish(cluster.Shell(id, fmt.Sprint("echo number ", i))), fmt.Sprint("number ", i))
	}
	r.launch(cluster.Shell(`..\up`, "rem"))
	r.End(`..\up`, "ERROR")
}

func zipped(t *testing.T, name, content string) []byte {
	t.Helper()
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	f, err := archive.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = f.Write([]byte(content))
	_ = archive.Close() // into memory
	return b.Bytes()
}

// The fetcher downloads, caches and unpacks zip files, reads file:///C:/, and writes nothing outside the sandbox.
func TestFetch(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		requests.Add(1)
		_, _ = w.Write(zipped(t, req.URL.Query().Get("name"), "unpacked,"))
	}))
	defer server.Close()
	from := func(name string) *mesos.CommandInfo_URI {
		return &mesos.CommandInfo_URI{Value: new(server.URL + "/app.zip?name=" + name), Cache: new(true)}
	}
	local := &mesos.CommandInfo_URI{Value: new("file:///" + filepath.ToSlash(cluster.Write(t, r.a.Dir, "b.txt", "copied")))}
	for _, id := range []string{"first", "cached"} {
		expect(t, id, r.finish(cluster.Shell(id, `type app\a.txt&& type b.txt`, cluster.Fetching(from("app/a.txt"), local))), "unpacked,copied")
	}
	expect(t, "requests", requests.Load(), 1)
	for i, name := range []string{`..\..\out.txt`, filepath.Join(r.a.Dir, "out.txt"), "CON"} {
		r.refuse(cluster.Shell(fmt.Sprint("bad-", i), "rem", cluster.Fetching(from(name))), "Failed to fetch")
	}
	expect(t, "out.txt exists", cluster.Exists(filepath.Join(r.a.Dir, "out.txt")), false)
}

func volume(t *testing.T, from, to, mode string) cluster.Change {
	t.Helper()
	return container(t, fmt.Sprintf(`"volumes": [{"host_path": %q, "container_path": %q, "mode": %q}]`, from, to, mode))
}

// A folder of the machine is a junction in the sandbox. What's in it stays when the sandbox is removed.
func TestHostPaths(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{Agent: `gc_delay = "0s"`})
	data := cluster.Folder(t)
	r.launch(cluster.Shell("writes", `echo kept>in\data\file`, volume(t, data, `in\data`, "RW")))
	r.End("writes", "STARTING RUNNING FINISHED")
	until(t, "the sandbox is removed", func() bool {
		left, _ := filepath.Glob(filepath.Join(r.a.WorkDir(), `slaves\*\frameworks\*`))
		return len(left) == 0
	})
	text, _ := os.ReadFile(filepath.Join(data, "file"))
	expect(t, "the file", string(text), "kept\r\n")

	for i, c := range []struct{ from, to, mode, want string }{
		{"C:data", "data", "RW", "depends on the current drive"},
		{`\data`, "data", "RW", "depends on the current drive"},
		{data, "C:data", "RW", "use an absolute path, or one in the sandbox"},
		{data, `\data`, "RW", "use an absolute path, or one in the sandbox"},
		{data, "CON", "RW", "use an absolute path, or one in the sandbox"},
		{data, data, "RW", "needs a relative container_path"},
		{data, "data", "RO", "read-only"},
		{`\\localhost\C$`, "data", "RW", "drive letter"},
		{strings.ToUpper(r.a.WorkDir()), "data", "RW", "belongs to the agent"},
	} {
		r.refuse(cluster.Shell(fmt.Sprint("bad-", i), "rem", volume(t, c.from, c.to, c.mode)), c.want)
	}
}

// A sandbox is removed no matter how deeply its folders are nested. This one has paths longer than Windows allows.
func TestDeepSandbox(t *testing.T) {
	t.Parallel()
	root, name := cluster.Folder(t), strings.Repeat("x", 200)
	box, next := filepath.Join(root, "box"), filepath.Join(root, "next")
	err := os.Mkdir(box, 0o755)
	for range 170 {
		err = errors.Join(err, os.Mkdir(next, 0o755), os.Rename(box, filepath.Join(next, name)), os.Rename(next, box))
	}
	if err = errors.Join(err, hosttest.RemoveThroughTrash(root, box)); err != nil || cluster.Exists(box) {
		t.Errorf("the sandbox wasn't removed: %.200v", err)
	}
}

// A task owns the files that it creates, so it can take all permissions away from the agent.
func TestLockedSandbox(t *testing.T) {
	t.Parallel()
	nobody, err := windows.SecurityDescriptorFromString("D:P(D;;FA;;;WD)")
	if err != nil {
		t.Fatal(err)
	}
	list, _, _ := nobody.DACL()
	for name, remove := range map[string]func(root, box string) error{
		"Remove": hosttest.RemoveThroughTrash,
		"Empty":  func(_, box string) error { return hosttest.EmptyTrash(box) },
	} {
		root := cluster.Folder(t)
		box := filepath.Join(root, "box")
		file := filepath.Join(box, `outer\inner\file`)
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, nil, 0o444))
		for path := file; path != box; path = filepath.Dir(path) {
			const what = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
			err = errors.Join(err, windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, what, nil, nil, list, nil))
		}
		if err = errors.Join(err, remove(root, box)); err != nil || cluster.Exists(filepath.Join(box, "outer")) {
			t.Errorf("%s left files: %v", name, err)
		}
	}
}

// A persistent volume keeps its data from task to task until it's destroyed. Ids that are the same file name on Windows are
// different volumes.
func TestPersistentVolumes(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	var volumes []*mesos.Resource
	for _, id := range []string{"data", "DATA", "data.", "con"} {
		volumes = append(volumes, cluster.Edited(cluster.Volume(id, cluster.Disk(10, cluster.Role)), func(v *mesos.Resource) {
			v.Disk.Volume.ContainerPath = new("my/data")
		}))
	}
	r.MustOperate(r.Roomy(), cluster.Reserve(cluster.Disk(40, cluster.Role)), cluster.Create(volumes...))
	for i, v := range append(volumes, volumes[0]) {
		id := fmt.Sprint("task-", i)
		r.Operate(r.OfferWith(v), cluster.Launch(cluster.Shell(id, `echo run>>my\data\runs&& type my\data\runs`, cluster.Using(v))))
		r.End(id, "STARTING RUNNING FINISHED")
		expect(t, "runs in "+v.GetDisk().GetPersistence().GetId(), strings.Count(r.stdout(id), "run"), 1+i/len(volumes))
	}
	r.MustOperate(r.OfferWith(volumes...), cluster.Destroy(volumes...))
	until(t, "the data is deleted", func() bool { return !cluster.Exists(filepath.Join(r.a.WorkDir(), "volumes", "roles", cluster.Role)) })
}

// Destroying the volume of a MOUNT disk empties the disk, including read-only files.
func TestMountDisks(t *testing.T) {
	t.Parallel()
	root := cluster.Folder(t)
	text := fmt.Sprintf(`{"name":"disk","type":"SCALAR","scalar":{"value":100},"reservations":[{"type":"STATIC","role":%q}],`+
		`"disk":{"source":{"type":"MOUNT","mount":{"root":%q}}}}`, cluster.Role, root)
	disk := &mesos.Resource{}
	if err := cluster.JSON.Unmarshal([]byte(text), disk); err != nil {
		t.Fatal(err)
	}
	r, v := start(t, cluster.Site{Resources: "[" + text + "]"}), cluster.Volume("data", disk)
	r.MustOperate(r.OfferWith(disk), cluster.Create(v))
	r.Operate(r.OfferWith(v), cluster.Launch(cluster.Shell("writes", `mkdir data\deep\er&& echo kept>data\deep\file&& echo kept>data\file`, cluster.Using(v))))
	r.End("writes", "STARTING RUNNING FINISHED")
	if err := os.Chmod(filepath.Join(root, `mezzo-volume\deep\file`), 0o444); err != nil {
		t.Fatal(err)
	}
	r.MustOperate(r.OfferWith(v), cluster.Destroy(v))
	until(t, "the disk is empty", func() bool {
		left, err := os.ReadDir(root)
		return err == nil && len(left) == 0
	})
}

// A running executor gets the volumes of its later tasks, and loses them afterwards.
func TestVolumesOfExecutors(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	v, pod := cluster.Volume("data", cluster.Disk(10, cluster.Role)), cluster.DefaultExecutor("pod")
	r.MustOperate(r.Roomy(), cluster.Reserve(cluster.Disk(10, cluster.Role)), cluster.Create(v))
	r.LaunchGroup(pod, actor("stays", "polite"))
	r.Await("stays", mesos.TaskState_TASK_RUNNING)
	r.Operate(r.OfferWith(v), &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{
		Executor: pod, TaskGroup: &mesos.TaskGroupInfo{Tasks: []*mesos.TaskInfo{cluster.Shell("writes", `echo kept>data\file`, cluster.Using(v))}},
	}})
	r.End("writes", "STARTING RUNNING FINISHED")
	until(t, "the executor loses the volume", func() bool {
		left, _ := filepath.Glob(filepath.Join(r.a.WorkDir(), `slaves\*\frameworks\*\executors\pod\runs\*\data`))
		return len(left) == 0
	})
	text, _ := os.ReadFile(filepath.Join(r.a.WorkDir(), "volumes", "roles", cluster.Role, "data", "file"))
	expect(t, "the file", string(text), "kept\r\n")
}
