//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// hostFolder makes a folder that all users can write to. It holds two files: "private" belongs to root, and "theirs"
// belongs to the UID of the image's user "app".
func (r *rig) hostFolder(name string) string {
	r.t.Helper()
	path := filepath.Join(r.folder, name)
	err := errors.Join(os.MkdirAll(path, 0o755), os.Chmod(path, os.ModeSticky|0o777), os.WriteFile(path+"/private", []byte("private"), 0o660),
		os.WriteFile(path+"/theirs", []byte("theirs"), 0o600), os.Chown(path+"/theirs", 4321, 4321))
	if err != nil {
		r.t.Fatal(err)
	}
	return path
}

// describe returns a file's owner and mode on the machine.
func describe(path string) string {
	var s syscall.Stat_t
	if err := syscall.Lstat(path, &s); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %o", s.Uid, s.Mode&0o7777)
}

func TestConfinedRootIsNobodyInHostPaths(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	const attack = `cd /v; cat private; su app -c 'cat theirs'; chown 0 theirs; rm -f private; cp /bin/busybox x; chmod 755 x; chmod u+s x; chmod g+s x`
	check := func(s containerizer.Spec, path string) {
		t.Helper()
		r.expect(s, "")
		got := []string{describe(path + "/x"), describe(path + "/theirs"), describe(path + "/private")[:2]}
		if wanted := fmt.Sprint(firstID, " 755,4321 600,0 "); strings.Join(got, ",") != wanted {
			t.Errorf("%s: the files are %q, want %q", s.ID, got, wanted)
		}
	}
	for _, id := range []string{"open", "closed/below", "label"} {
		path := r.hostFolder(id)
		s := r.inImage(filepath.Base(id), "plain", "root", inNamespace, attack)
		s.LocalVolumes = []containerizer.LocalVolume{{HostPath: path, Path: "/v"}}
		switch id {
		case "closed/below":
			if err := os.Chmod(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
		case "label":
			s.Labels = map[string]string{"user_namespace": "true"}
		}
		check(s, path)
	}

	path, group := r.hostFolder("inherited"), r.group("group")
	group.LocalVolumes = []containerizer.LocalVolume{{HostPath: path, Path: "host"}}
	r.launch(group)
	s := r.inImage("nested", "plain", "root", inNamespace, attack)
	s.Parent, s.LocalVolumes = "group", []containerizer.LocalVolume{{SandboxPath: "host", InParent: true, Path: "/v"}}
	check(s, path)

	path = r.hostFolder("volumes/exposed")
	s = r.inImage("driver", "plain", "root", inNamespace, attack)
	s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "exposed", Path: "/v"}}
	check(s, path)

	path = r.hostFolder("visited")
	s = r.inImage("visited", "plain", "root", inNamespace, "exec sleep 1000")
	s.LocalVolumes = []containerizer.LocalVolume{{HostPath: path, Path: "/v"}}
	r.launch(s)
	r.restart()
	if r.exec(debug("visited", "session", attack)); describe(path+"/x") != fmt.Sprint(firstID, " 755") {
		t.Errorf("a session has left %s", describe(path+"/x"))
	}
}

func TestConfinedRootMaySetBitsWhereTheyHaveNoEffect(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	path := r.hostFolder("host")
	if err := syscall.Mount("test", path, "tmpfs", syscall.MS_NOSUID, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(path, syscall.MNT_DETACH) })
	s := r.inImage("nosuid", "plain", "root", inNamespace, "chmod 3777 /srv && echo set")
	s.LocalVolumes = []containerizer.LocalVolume{{HostPath: path, Path: "/v"}, {HostPath: r.hostFolder("other"), Path: "/ro", ReadOnly: true}}
	r.expect(s, "set")
	if err := errors.Join(os.Mkdir(path+"/below", 0o755), syscall.Mount("test", path+"/below", "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	s.ID, s.Sandbox = "below", r.sandbox("below")
	r.expect(s, "")
}

// If a container leaves setuid programs in its own volumes, other users either can't reach them or gain nothing by running them.
func TestConfinedRootLeavesNoWayToRoot(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	volume, mount := r.addVolume("data"), []containerizer.Volume{{Driver: "folder", Name: "data", Path: "v"}}
	s := r.inImage("planter", "plain", "root", inNamespace, "cp /plant/id v/id; cp /plant/id id; chmod 755 v; chmod 6755 v/id id && echo planted")
	s.Volumes, s.LocalVolumes = mount, []containerizer.LocalVolume{{HostPath: "/usr/bin", Path: "/plant", ReadOnly: true}}
	r.expect(s, "planted")
	for _, program := range []string{volume + "/id", s.Sandbox + "/id"} {
		run := exec.Command(program, "-u")
		run.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		if out, err := run.Output(); !errors.Is(err, syscall.EACCES) {
			t.Errorf("a user of the machine runs %s: %q, %v", program, out, err)
		}
	}
	other := r.shell("other", "v/id -u; "+volume+"/id -u; "+s.Sandbox+"/id -u")
	other.User, other.Volumes = "nobody", mount
	r.expect(other, "65534")
}

func TestConfinedRootGetsNothingElse(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	r.expect(r.inImage("rights", "plain", "root", inNamespace, "mknod /null c 1 3 && echo device; ping -c1 -W1 127.0.0.1 2>&1 | grep -c denied"), "1")

	theirs := r.hostFolder("host") + "/of-a-container"
	if err := errors.Join(os.WriteFile(theirs, nil, 0o600), os.Chown(theirs, firstID, firstID)); err != nil {
		t.Fatal(err)
	}
	for i, file := range []string{theirs, r.folder + "/host/private", r.folder + "/host/theirs"} {
		s := r.inImage(fmt.Sprint("fetch", i), "plain", []string{"root", "app"}[i/2], inNamespace, "true")
		s.URIs = []containerizer.URI{{Value: file}}
		r.expect(s, "failed: permission denied")
	}

	r = withRegistry(t, func(c *launcher.Config) { c.Privileges.SharePID, c.Privileges.ShareIPC = true, true })
	r.addImage(t, "plain", v1.Config{})
	for reason, change := range map[string]func(*containerizer.Spec){
		"privileged":     func(s *containerizer.Spec) { s.Linux.Privileged = true },
		"PID":            func(s *containerizer.Spec) { s.Linux.SharePID = true },
		"IPC":            func(s *containerizer.Spec) { s.Linux.ShareIPC = true },
		"CAP_NET_RAW":    func(s *containerizer.Spec) { s.Linux.Effective = []string{"CAP_NET_RAW"} },
		"needs an image": func(s *containerizer.Spec) { s.Image = nil },
		"BIDIRECTIONAL": func(s *containerizer.Spec) {
			s.LocalVolumes = []containerizer.LocalVolume{{HostPath: r.hostFolder("shared"), Path: "/v", Propagation: "shared"}}
		},
	} {
		s := r.inImage(strings.Fields(reason)[0], "plain", "root", inNamespace, "true")
		change(&s)
		r.expect(s, "failed: "+reason)
	}
	s := r.inImage("opts-out", "plain", "root", inNamespace, "awk '{print $2}' /proc/self/uid_map")
	s.Labels = map[string]string{"user_namespace": "false"}
	r.expect(s, itoa(firstID))
}

// An entrypoint like PostgreSQL's finds its data again on the next run, whether or not that run uses a user namespace.
func TestStockEntrypointKeepsItsData(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	r.addVolume("db")
	for i, trust := range []containerizer.Trust{inNamespace, inNamespace, asRoot, inNamespace} {
		s := r.inImage(fmt.Sprint("c", i), "plain", "", trust, `set -e; chmod 3777 /db; chown -R app:app /db; chmod 00700 /db; su app -c 'echo >>/db/rows; wc -l </db/rows'`)
		s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "db", Path: "/db"}}
		r.expect(s, itoa(i+1))
	}
}

func TestEmptyVolumeGetsTheImagesFolder(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "app", v1.Config{User: "app"})
	run := func(id, user string, trust containerizer.Trust, volume, path, command, wanted string) {
		t.Helper()
		s := r.inImage(id, "app", user, trust, "cd "+path+"; "+command)
		s.Volumes = []containerizer.Volume{{Driver: "folder", Name: volume, Path: path}}
		r.expect(s, wanted)
	}
	const show = "ls -A; stat -c %u:%a . seed deep deep/tool; readlink link"
	for _, trust := range []containerizer.Trust{asRoot, inNamespace} {
		name := fmt.Sprint("v", trust)
		if err := os.MkdirAll(r.addVolume(name)+"/.mezzo-draft/deep", 0o700); err != nil { // left by a launch that was killed
			t.Fatal(err)
		}
		run(name, "", trust, name, "/data", show+"; rm seed", "deep link seed 4321:750 4321:640 0:2755 0:755 /etc/passwd")
		run(name+"again", "", trust, name, "/data", "ls -A", "deep link")
		for i, path := range []string{"/srv", "/missing", "relative"} {
			name := fmt.Sprint(name, "-", i)
			r.addVolume(name)
			run(name, "", trust, name, path, "touch x && ls -A", "x")
		}
	}
	if err := os.Chown(r.addVolume("own"), 65534, 65534); err != nil {
		t.Fatal(err)
	}
	run("own", "nobody", asUser, "own", "/data", show, "deep link seed 65534:755 65534:640 65534:2755 65534:755 /etc/passwd")
	r.addVolume("foreign")
	run("foreign", "nobody", asUser, "foreign", "/data", "ls -A; stat -c %u .", "0")
}

func TestVolumesOfTheImageStayWritable(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "app", v1.Config{User: "app", Volumes: map[string]struct{}{"/data": {}, "new/": {}, "/": {}, "/mnt": {}, "/proc": {}}})
	for _, trust := range []containerizer.Trust{asRoot, inNamespace} {
		s := r.inImage(fmt.Sprint("c", trust), "app", "", trust, "touch own /data/x && cat /data/seed; ls -d /new; touch /new/x 2>&1 | grep -c denied; "+
			"/bin/su root -c 'touch /x' 2>&1 | grep -c Read-only")
		s.Image.ReadOnly = true
		r.expect(s, "seed /new 1 1")
	}
}

// mezzo-init enters the working directory while it's still the machine's root. Even so, the command must not be able to
// start below a folder that the command itself can't enter.
func TestConfinedRootStartsBehindNoClosedFolder(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "deep", v1.Config{WorkingDir: "/v/closed/open"})
	host := r.hostFolder("host")
	if err := errors.Join(os.Mkdir(host+"/closed", 0o700), os.Mkdir(host+"/closed/open", 0o755)); err != nil {
		t.Fatal(err)
	}
	s := r.inImage("host", "deep", "root", inNamespace, "pwd")
	s.LocalVolumes = []containerizer.LocalVolume{{HostPath: host, Path: "/v"}}
	r.expect(s, "failed: can't enter")

	r.addImage(t, "own", v1.Config{WorkingDir: "/v/data/deep"})
	r.addVolume("own")
	s = r.inImage("own", "own", "root", inNamespace, "pwd")
	s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "own", Path: "/v"}}
	r.expect(s, "/v/data/deep")

	s = r.inImage("swaps", "deep", "root", inNamespace, "cd /; rm -r /v; ln -s /host /v; echo ready; exec sleep 1000")
	s.LocalVolumes = []containerizer.LocalVolume{{HostPath: host, Path: "/host"}}
	r.launch(s)
	r.awaitOutput("swaps", "ready")
	if got := r.exec(debug("swaps", "session", "pwd -P")); got != "/\n" {
		t.Errorf("a session starts in %q", got)
	}
}
