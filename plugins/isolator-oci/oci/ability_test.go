//go:build linux

package oci

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func start(t *testing.T, i *Isolator, r isolator.LaunchRequest) {
	t.Helper()
	t.Cleanup(func() { _ = i.Cleanup(context.Background(), isolator.CleanupRequest{Container: r.Spec.Container}) })
	if _, err := i.Launch(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if err := i.Start(t.Context(), isolator.StartRequest{Container: r.Spec.Container}); err != nil {
		t.Fatal(err)
	}
}

// entered runs a command line in the container as a session, and returns its output.
func entered(t *testing.T, i *Isolator, c isolator.Container, who *isolator.Identity, line string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "out")
	listener, err := atShortPath(path, func(path string) (net.Listener, error) {
		return new(net.ListenConfig).Listen(t.Context(), "unix", path)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	command := isolator.Command{Path: "/bin/sh", Args: []string{"sh", "-c", "exec 2>&1; " + line}}
	if _, err := i.Enter(t.Context(), isolator.EnterRequest{Container: c, ID: "session", Command: command, Stdout: path, Stderr: path, Identity: who}, func(int) {}); err != nil {
		return "", err
	}
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	text, err := io.ReadAll(conn)
	return string(text), err
}

// nestedIn returns the request for a nested container.
func nestedIn(t *testing.T, i *Isolator, parent isolator.LaunchRequest, line string) isolator.LaunchRequest {
	t.Helper()
	s := parent.Spec
	s.Container.ID, s.Container.Parent, s.Sandbox, s.Labels, s.Idle = s.Container.ID+"-nested", s.Container.ID, t.TempDir(), nil, false
	s.Args = []string{"sh", "-c", line}
	plan, err := i.Prepare(t.Context(), s)
	if err = errors.Join(err, os.WriteFile(filepath.Join(s.Sandbox, "stdout"), nil, 0o600), os.WriteFile(filepath.Join(s.Sandbox, "stderr"), nil, 0o600)); err != nil || !plan.Claim {
		t.Fatal(plan, err)
	}
	return isolator.LaunchRequest{Spec: s}
}

func TestNestedSharesWithRunc(t *testing.T) { t.Parallel(); nestedShares(t, "runc") }
func TestNestedSharesWithCrun(t *testing.T) { t.Parallel(); nestedShares(t, "crun") }

// A nested container can share its parent's processes, memory and sandbox. Its own processes end with it.
func nestedShares(t *testing.T, runtime string) {
	t.Helper()
	i, parent := preparedFor(t, runtime, t.TempDir(), "")
	parent.Spec.Idle = true
	start(t, i, parent)
	const shared = "readlink /proc/self/ns/pid /proc/self/ns/ipc; cat /dev/shm/note; "
	want, err := entered(t, i, parent.Spec.Container, nil, "echo hello >/dev/shm/note; "+shared)
	if err != nil {
		t.Fatal(err)
	}
	r := nestedIn(t, i, parent, "echo mine >data/file; setsid sleep 1000 & exec sleep 1000")
	r.Confinement = isolator.Confinement{SharedIPC: true, PIDNamespace: isolator.ParentPID}
	r.Volumes = []isolator.TaskMount{{Mount: isolator.Mount{Type: "bind", Source: parent.Spec.Sandbox + "/new", Destination: r.Spec.Sandbox + "/data"}}}
	start(t, i, r)
	// A command for another user needs the PID of the container's first process, which isn't 1 in a shared PID namespace.
	other := &isolator.Identity{UID: 65534, GID: 65534}
	if got, err := entered(t, i, r.Spec.Container, other, shared+"pwd -P"); got != want+r.Spec.Sandbox+"\n" {
		t.Errorf("the nested container has %q (%v), and its parent %q", got, err, want)
	}
	const sleeping = "cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\\0' ' ' | grep -o 'slee[p] 1000' | wc -l"
	if got, err := entered(t, i, parent.Spec.Container, nil, "until [ -s new/file ] && [ $("+sleeping+") -ge 2 ]; do sleep 0.01; done; cat new/file"); got != "mine\n" {
		t.Errorf("the parent's sandbox has %q (%v)", got, err)
	}
	if err := i.Signal(t.Context(), isolator.SignalRequest{Container: r.Spec.Container, Signal: int(syscall.SIGKILL)}); err != nil {
		t.Fatal(err)
	}
	if _, err := i.Wait(t.Context(), isolator.WaitRequest{Container: r.Spec.Container}); err != nil {
		t.Fatal(err)
	}
	if got, err := entered(t, i, parent.Spec.Container, nil, sleeping); got != "0\n" {
		t.Errorf("%q processes of the nested container are left (%v)", got, err)
	}
}

// A nested container runs in its parent's runtime. If it asks for a different runtime, it's refused.
func TestNestedNeedsSameRuntime(t *testing.T) {
	t.Parallel()
	i, parent := prepared(t, t.TempDir(), "")
	i.config.Runtimes["other"] = Settings{Path: "/bin/false"}
	for of, runtime := range map[string]string{"ordinary": "runc", parent.Spec.Container.ID: "other"} {
		s := isolator.Spec{Container: isolator.Container{ID: "nested", Instance: "test", Parent: of}, Labels: map[string]string{"runtime": runtime}}
		if _, err := i.Prepare(t.Context(), s); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "runtime="+runtime) {
			t.Errorf("%s in %s: %v", runtime, of, err)
		}
	}
	if plan, err := i.Prepare(t.Context(), isolator.Spec{Container: isolator.Container{ID: "nested", Instance: "test", Parent: "ordinary"}}); err != nil || plan.Claim {
		t.Errorf("a container in an ordinary one: %+v, %v", plan, err)
	}
}

// A command that runs as another user is still in the container's cgroups. It doesn't inherit the oom_score_adj of the
// holder (the process that supervises the container), and it can't make the system calls that are allowed only for root.
func TestOtherUserIsConfined(t *testing.T) {
	t.Parallel()
	i, r := prepared(t, t.TempDir(), "exec sleep 1000")
	hierarchy := "/sys/fs/cgroup/memory"
	if !exists(hierarchy) {
		hierarchy = "/sys/fs/cgroup"
	}
	group, err := os.MkdirTemp(hierarchy, "mezzo-test-group-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(group) })
	r.Plan.CgroupPaths = []string{group}
	start(t, i, r)
	const line = "grep mezzo-test-group /proc/self/cgroup; cat /proc/self/oom_score_adj; unshare -U true 2>/dev/null && echo unshared"
	want, _ := entered(t, i, r.Spec.Container, nil, line)
	got, err := entered(t, i, r.Spec.Container, &isolator.Identity{UID: 65534, GID: 65534, NoUserNamespaces: true}, line)
	if !strings.Contains(got, filepath.Base(group)) || got+"unshared\n" != want {
		t.Errorf("the other user has %q (%v), and root %q", got, err, want)
	}
}

func TestNoSessionsWhereTheyCouldBeTraced(t *testing.T) {
	t.Parallel()
	i, r := prepared(t, t.TempDir(), "exec sleep 1000")
	r.Confinement.Traces = true
	start(t, i, r)
	if _, err := entered(t, i, r.Spec.Container, nil, "true"); err == nil || !strings.Contains(err.Error(), "CAP_SYS_PTRACE") {
		t.Errorf("got %v", err)
	}
}

// A container controls its /etc/passwd and /etc/group, but can't use them to trick its supervising process into reading other files.
func TestReadList(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	root, err := os.Open(dir)
	if err = errors.Join(err, os.WriteFile(outside, []byte("secret"), 0o600), os.WriteFile(dir+"/plain", []byte("users"), 0o600), os.Symlink("/plain", dir+"/link"),
		os.Symlink(outside, dir+"/out"), syscall.Mkfifo(dir+"/pipe", 0o600), os.WriteFile(dir+"/huge", make([]byte, 1<<20+1), 0o600)); err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for path, want := range map[string]string{"/plain": "users", "/link": "users", "/out": "", "/pipe": "", "/huge": ""} {
		if got, err := readList(root, path); string(got) != want || (err == nil) != (want != "") {
			t.Errorf("%s: %.20q, %v", path, got, err)
		}
	}
}

// In earlier releases, the holder (the process that supervises a container) had no control socket. Such a container can
// still be stopped. Running a command in it fails with an error that says what to do.
func TestHolderWithoutSocket(t *testing.T) {
	t.Parallel()
	i, r := prepared(t, t.TempDir(), "exec sleep 1000")
	c := r.Spec.Container
	start(t, i, r)
	folder, _ := i.Folder(c)
	if err := os.Remove(filepath.Join(folder, controlFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := entered(t, i, c, nil, "true"); !errors.Is(err, errNoControl) {
		t.Errorf("Enter returns %v", err)
	}
	if err := i.Signal(t.Context(), isolator.SignalRequest{Container: c, Signal: int(syscall.SIGTERM), Grace: true}); err != nil {
		t.Fatal(err)
	}
	if got, err := i.Wait(t.Context(), isolator.WaitRequest{Container: c}); err != nil || got.Signal != int(syscall.SIGTERM) {
		t.Errorf("Wait returns %+v, %v", got, err)
	}
}

// A container can't connect to the machine's sockets that the agent has masked.
func TestMaskedSockets(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("/var/tmp", "masked-") // the container has its own /tmp
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := errors.Join(os.Chmod(dir, 0o755), syscall.Mknod(dir+"/open", syscall.S_IFSOCK|0o666, 0), syscall.Mknod(dir+"/masked", syscall.S_IFSOCK|0o666, 0)); err != nil {
		t.Fatal(err)
	}
	i, r := prepared(t, t.TempDir(), "exec sleep 1000")
	r.Confinement = isolator.Confinement{UID: 65534, Cwd: "/", Masked: []string{dir + "/masked"}}
	start(t, i, r)
	if got, err := entered(t, i, r.Spec.Container, nil, "cd "+dir+"; for f in *; do test -S $f && echo $f; done"); got != "open\n" {
		t.Errorf("the sockets are %q (%v)", got, err)
	}
}
