package plugin

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
)

// attacks prints what a process can do to a plugin, given its pid as $1 and its socket as $2. Opening another process's
// memory requires the right to trace it.
const attacks = `
kill -0 "$1" && echo signal
cat "/proc/$1/environ" > /dev/null && echo environment
(: < "/proc/$1/mem") && echo trace
test -S "$2" && echo socket
true`

// attack runs attacks as the given user.
func attack(t *testing.T, uid int, p *Plugin) []string {
	t.Helper()
	sockets, err := filepath.Glob(filepath.Join(p.options.RuntimeDir, "*", "plugin-dir*", "plugin*"))
	if err != nil || len(sockets) != 1 {
		t.Fatal(sockets, err)
	}
	cmd := exec.Command("/bin/sh", "-c", attacks, "sh", strconv.Itoa(p.Status().PID), sockets[0])
	cmd.Dir = "/"
	id := uint32(uid) //nolint:gosec // user IDs fit
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: id, Gid: id}}
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(out))
}

// Tasks that run as nobody can't touch a plugin with a dynamic user.
func TestDynamicUser(t *testing.T) {
	t.Parallel()
	if syscall.Geteuid() != 0 {
		t.Fatal("only root can start processes as other users")
	}
	f := newFixture(t)
	s := Spec{Kind: "authorizer", Name: "test", Binary: testbinary.As(t, testPlugin, "authorizer", "good"), Config: config("{}"), User: process.Dynamic}
	if err := f.Start(t.Context(), []Spec{s}, Strict); err != nil {
		t.Fatal(err)
	}
	p := f.Of("authorizer")[0]
	const nobody = 65534
	if did := attack(t, nobody, p); len(did) > 0 {
		t.Errorf("the user nobody can reach the plugin's %q", did)
	}
	uid := p.current.process.Load().UID()
	if did := strings.Join(attack(t, uid, p), " "); !strings.HasPrefix(did, "signal") || !strings.HasSuffix(did, "socket") {
		t.Errorf("the plugin's own user %d can only reach %q, so the test proves nothing", uid, did)
	}
	if err := f.Reload(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if after := p.current.process.Load().UID(); after != uid || after == nobody || after == 0 {
		t.Errorf("the user was %d and is %d after a reload, want the same one", uid, after)
	}
}

// Plugins whose names hash to the same ID get different IDs, even in different hosts. A plugin whose ID changes keeps its files.
func TestDynamicUsersDiffer(t *testing.T) {
	t.Parallel()
	hosts, shared := []*Host{newFixture(t).Host, newFixture(t).Host}, testbinary.ShortDir(t)
	preferred := func(h *Host, name string) (id int) {
		for id = range process.DynamicIDs(filepath.Join(h.options.RuntimeDir, "authorizer-"+name)) {
			break
		}
		return id
	}
	wanted, binary, seen := preferred(hosts[0], "0"), testbinary.As(t, testPlugin, "authorizer", "good"), map[int]bool{}
	for _, h := range hosts {
		var specs []Spec
		for n := 0; len(specs) < 2; n++ {
			if name := strconv.Itoa(n); preferred(h, name) == wanted {
				specs = append(specs, Spec{Kind: "authorizer", Name: name, Binary: binary, Config: config("{}"), User: process.Dynamic})
			}
		}
		folder := filepath.Join(h.options.DataDir, specs[1].processName())
		file := filepath.Join(folder, "state")
		h.options.UsersDir = shared
		err := errors.Join(os.MkdirAll(folder, 0o711), os.WriteFile(file, nil, 0o600), os.Chown(folder, wanted, wanted), os.Chown(file, wanted, wanted))
		if err := errors.Join(err, h.Start(t.Context(), specs, Strict)); err != nil {
			t.Fatal(err)
		}
		var uid int
		for _, p := range h.all() {
			if uid = p.current.process.Load().UID(); seen[uid] {
				t.Errorf("%s has the user %d, as another plugin does", p, uid)
			}
			seen[uid] = true
		}
		var s syscall.Stat_t
		if err := syscall.Stat(file, &s); err != nil || int(s.Uid) != uid {
			t.Errorf("the plugin runs as %d, and its file belongs to %d: %v", uid, s.Uid, err)
		}
	}
	for _, h := range hosts {
		h.Stop()
	}
	if left, err := os.ReadDir(shared); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// The agent rejects tasks that would run as a plugin's user.
func TestRunsAs(t *testing.T) {
	t.Parallel()
	h := New(Options{})
	h.plugins = []*Plugin{newPlugin(h.options, Spec{User: "nobody"}, 0), newPlugin(h.options, Spec{User: process.Dynamic}, 0)}
	if !h.RunsAs(65534) || h.RunsAs(1) {
		t.Error("got RunsAs(65534) false or RunsAs(1) true, want the opposite")
	}
}

// Daemons that don't run as root have their folders in /tmp, where another user can get there first and leave a link.
func TestSharedFolderOfAnotherUser(t *testing.T) {
	t.Parallel()
	shared, precious := testbinary.ShortDir(t), filepath.Join(t.TempDir(), "precious")
	run := filepath.Join(shared, "run")
	if err := errors.Join(os.WriteFile(precious, nil, 0o600), os.Symlink(filepath.Dir(precious), run), os.Chown(shared, 4243, 4243)); err != nil {
		t.Fatal(err)
	}
	h := New(Options{RuntimeDir: run, UsersDir: shared})
	err := h.Start(t.Context(), nil, Degraded)
	h.Stop()
	if err == nil || !strings.Contains(err.Error(), "belongs to user 4243") {
		t.Errorf("Start returned %v", err)
	}
	if _, err := os.Stat(precious); err != nil {
		t.Errorf("the host has emptied the folder that the link points to: %v", err)
	}
}

// The owner could put a link in the place of a new folder, and so have the host change the mode of any of its user's files.
func TestNoModeChangesInTheFolderOfAnotherUser(t *testing.T) {
	t.Parallel()
	shared := testbinary.ShortDir(t)
	changes, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err = errors.Join(err, os.Chown(shared, 4243, 4243)); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(changes) //nolint:errcheck // it's only read
	if _, err := unix.InotifyAddWatch(changes, shared, unix.IN_ATTRIB); err != nil {
		t.Fatal(err)
	}
	h := New(Options{RuntimeDir: filepath.Join(shared, "run"), UsersDir: shared})
	err = h.Start(t.Context(), nil, Degraded)
	h.Stop()
	if n, _ := unix.Read(changes, make([]byte, 4096)); err == nil || n > 0 {
		t.Errorf("Start returned %v, after %d bytes of events about changed modes", err, n)
	}
}

// A new tmpfs has this mode, and so does /dev/shm. Another user could create the host's folder first.
func TestSharedFolderThatAllCanWriteTo(t *testing.T) {
	t.Parallel()
	shared := testbinary.ShortDir(t)
	if err := os.Chmod(shared, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	h := New(Options{RuntimeDir: filepath.Join(shared, "run"), UsersDir: shared})
	err := h.Start(t.Context(), nil, Degraded)
	h.Stop()
	if err == nil || !strings.Contains(err.Error(), "all users can write") {
		t.Errorf("Start returned %v", err)
	}
}

// After a script has cleaned up /tmp, another user can create the folder again.
func TestNoRestartInTheFolderOfAnotherUser(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	shared := filepath.Dir(f.options.RuntimeDir)
	f.Host.options.UsersDir = shared
	p := f.start(spec(t, "authorizer", "good"))
	if err := errors.Join(os.RemoveAll(f.options.RuntimeDir), os.Chown(shared, 4243, 4243)); err != nil {
		t.Fatal(err)
	}
	kill(t, p.Status().PID, syscall.SIGKILL)
	eventually(t, "the restart is refused", func() bool { return strings.Contains(p.Status().Error, "belongs to user 4243") })
}
