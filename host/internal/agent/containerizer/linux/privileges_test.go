//go:build linux && !cgroups2

package linux_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// showCapabilities shows the sets of a shell, and those that a program run by it has.
const showCapabilities = `grep -E 'Cap(Prm|Eff|Bnd|Amb)' /proc/self/status | cut -f 2 | sed 's/^0*\(.\)/\1/' | tr '\n' ' '`

func TestCapabilities(t *testing.T) {
	t.Parallel()
	kill, raw, admin := []string{"CAP_KILL"}, []string{"CAP_KILL", "CAP_NET_RAW"}, []string{"CAP_NET_ADMIN"}
	for name, c := range map[string]struct {
		site  launcher.Privileges
		asks  containerizer.Linux
		user  string
		image bool
		want  string // permitted, effective, bounding, ambient; or a part of the error
	}{
		"root with an image":            {user: "root", image: true, want: "a00405fb a00405fb a00405fb 0"},
		"user with an image":            {user: "nobody", image: true, want: "0 0 a00405fb 0"},
		"user without an image":         {user: "nobody", want: "0 0 ALL 0"},
		"root asks for one":             {user: "root", image: true, asks: containerizer.Linux{Effective: kill}, want: "20 20 20 20"},
		"user asks for one":             {user: "nobody", image: true, asks: containerizer.Linux{Effective: kill}, want: "the task asks for CAP_KILL, but only root may"},
		"user without image asks":       {user: "nobody", asks: containerizer.Linux{Effective: kill}, want: "the task asks for CAP_KILL, but only root may"},
		"user asks for none":            {user: "nobody", asks: containerizer.Linux{Effective: []string{}}, want: "0 0 ALL 0"},
		"site lets users ask":           {user: "nobody", image: true, site: launcher.Privileges{Bounding: raw}, asks: containerizer.Linux{Effective: kill}, want: "20 20 20 20"},
		"asks for none":                 {user: "root", image: true, asks: containerizer.Linux{Effective: []string{}}, want: "0 0 0 0"},
		"asks for a limit":              {user: "root", image: true, asks: containerizer.Linux{Bounding: kill}, want: "20 20 20 0"},
		"has less than its limit":       {user: "root", image: true, asks: containerizer.Linux{Effective: []string{}, Bounding: kill}, want: "0 0 20 0"},
		"root asks for more":            {user: "root", image: true, asks: containerizer.Linux{Effective: admin}, want: "1000 1000 1000 1000"},
		"asks for too much":             {user: "root", image: true, site: launcher.Privileges{Bounding: kill}, asks: containerizer.Linux{Effective: admin}, want: "the task asks for CAP_NET_ADMIN, but bounding_capabilities of this agent only allow CAP_KILL"},
		"limit is too high":             {user: "nobody", asks: containerizer.Linux{Bounding: admin}, want: "the task asks for CAP_NET_ADMIN"},
		"contradicts itself":            {user: "root", asks: containerizer.Linux{Effective: kill, Bounding: []string{"CAP_CHOWN"}}, want: "its bounding_capabilities don't"},
		"site allows more":              {user: "root", image: true, site: launcher.Privileges{Bounding: raw}, asks: containerizer.Linux{Effective: raw}, want: "2020 2020 2020 2020"},
		"site gives to all":             {user: "nobody", site: launcher.Privileges{Effective: kill}, want: "20 20 ALL 20"},
		"site limits all":               {user: "root", site: launcher.Privileges{Bounding: kill}, want: "20 20 20 0"},
		"site allows none at all":       {user: "root", image: true, site: launcher.Privileges{Bounding: []string{}}, want: "0 0 0 0"},
		"site gives none but task asks": {user: "root", image: true, site: launcher.Privileges{Effective: []string{}}, asks: containerizer.Linux{Effective: kill}, want: "20 20 20 20"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			set := func(config *launcher.Config) { config.Privileges = c.site }
			r := newRigFor(t, c.image, set)
			spec := r.shell("c", "sh -c \""+showCapabilities+"\"")
			spec.User, spec.Linux = c.user, c.asks
			if strings.Contains(c.want, "the task") || strings.Contains(c.want, "its ") {
				r.c.Launch(t.Context(), spec)
				if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, c.want) {
					t.Errorf("message %q", failed.Message)
				}
				want[containerizer.Cleaned](r, spec.ID)
				return
			}
			wanted := strings.ReplaceAll(c.want, "ALL", boundingSet(t))
			if _, stdout, stderr := r.runToEnd(spec); strings.TrimSpace(stdout) != wanted {
				t.Errorf("sets %q, want %q; stderr %q", stdout, wanted, stderr)
			}
		})
	}
}

// newRigFor returns a rig whose containers have a root filesystem of their own, or not.
func newRigFor(t *testing.T, image bool, change func(*launcher.Config)) *rig {
	t.Helper()
	if image {
		r, _ := withImage(t, nil, change)
		return r
	}
	return newRig(t, change)
}

// boundingSet returns this process's bounding set.
func boundingSet(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "CapBnd:\t")
	set, _, _ := strings.Cut(after, "\n")
	return strings.TrimLeft(set, "0")
}

// System calls are checked by the built-in profile, by the site's, or by the one that a task asks for.
func TestSeccomp(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	for name, text := range map[string]string{
		"no-mkdir.json": `{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28}]}`,
		"broken.json":   `{"defaultAction": `,
		"empty.json":    `{}`,
		"notify.json":   `{"defaultAction": "SCMP_ACT_NOTIFY", "syscalls": [{"names": ["read"], "action": "SCMP_ACT_ALLOW"}]}`,
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	try := "unshare -r true 2>/dev/null && echo -n can || echo -n cannot; mkdir x 2>&1 | grep -o 'No space.*'"
	for name, c := range map[string]struct {
		image bool
		site  string
		asks  containerizer.Linux
		want  string
	}{
		"built in":     {image: true, want: "cannot"},
		"unconfined":   {image: true, asks: containerizer.Linux{Unconfined: true}, want: "can"},
		"task's":       {image: true, asks: containerizer.Linux{SeccompProfile: "no-mkdir.json"}, want: "canNo space left on device\n"},
		"site's":       {site: "no-mkdir.json", want: "canNo space left on device\n"},
		"not the site": {site: "no-mkdir.json", asks: containerizer.Linux{Unconfined: true}, want: "can"},
		"broken":       {asks: containerizer.Linux{SeccompProfile: "broken.json"}, want: `seccomp profile "broken.json"`},
		"empty":        {asks: containerizer.Linux{SeccompProfile: "empty.json"}, want: `neither a defaultAction nor syscalls`},
		"unsupported":  {asks: containerizer.Linux{SeccompProfile: "notify.json"}, want: `SCMP_ACT_NOTIFY is not supported`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRigFor(t, c.image, func(config *launcher.Config) {
				config.Privileges = launcher.Privileges{SeccompDir: folder, SeccompProfile: c.site}
			})
			for _, user := range []string{"nobody", "root"} {
				spec := r.shell("as-"+user, try)
				spec.User, spec.Linux = user, c.asks
				r.c.Launch(t.Context(), spec)
				switch e := r.next(spec.ID).(type) {
				case containerizer.Failed:
					if !strings.Contains(e.Message, c.want) {
						t.Errorf("%s: message %q", user, e.Message)
					}
				default:
					want[containerizer.Exited](r, spec.ID)
					if out := r.read(spec.ID, "stdout"); out != c.want {
						t.Errorf("%s: stdout %q, want %q; stderr %q", user, out, c.want, r.read(spec.ID, "stderr"))
					}
				}
				want[containerizer.Cleaned](r, spec.ID)
			}
		})
	}
}

// In a user namespace, a task could use up the machine's mounts and terminals.
func TestNoUserNamespacesWithoutImage(t *testing.T) {
	t.Parallel()
	const try = "unshare -r true 2>/dev/null && echo can || echo cannot"
	r := newRig(t)
	for name, c := range map[string]struct {
		user string
		asks containerizer.Linux
		want string
	}{
		"plain":      {user: "nobody", want: "cannot\n"},
		"staged":     {user: "nobody", asks: containerizer.Linux{Bounding: []string{"CAP_KILL"}}, want: "cannot\n"},
		"unconfined": {user: "nobody", asks: containerizer.Linux{Unconfined: true}, want: "can\n"},
		"root":       {user: "root", want: "can\n"},
	} {
		spec := r.shell(name, try)
		spec.User, spec.Linux = c.user, c.asks
		if _, stdout, stderr := r.runToEnd(spec); stdout != c.want {
			t.Errorf("%s: stdout %q, want %q; stderr %q", name, stdout, c.want, stderr)
		}
	}
}

// Docker's profile allows user namespaces with CAP_SYS_ADMIN. That must not apply to a user who has it only in the agent's bounding set.
func TestProfileRulesForCapabilities(t *testing.T) {
	t.Parallel()
	const profile = `{"defaultAction": "SCMP_ACT_ALLOW",
		"syscalls": [{"names": ["unshare"], "action": "SCMP_ACT_ERRNO", "excludes": {"caps": ["CAP_SYS_ADMIN"]}}]}`
	folder, none, admin := t.TempDir(), []string{}, []string{"CAP_SYS_ADMIN"}
	if err := os.WriteFile(filepath.Join(folder, "site.json"), []byte(profile), 0o644); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		site launcher.Privileges
		asks containerizer.Linux
		want string
	}{
		"asks for none":      {asks: containerizer.Linux{Effective: none}, want: "cannot\n"},
		"site gives none":    {site: launcher.Privileges{Effective: none}, want: "cannot\n"},
		"site lets some ask": {site: launcher.Privileges{Bounding: admin}, want: "cannot\n"},
		"asks for it":        {site: launcher.Privileges{Bounding: admin}, asks: containerizer.Linux{Effective: admin}, want: "can\n"},
		"asks for the limit": {site: launcher.Privileges{Bounding: admin}, asks: containerizer.Linux{Bounding: admin}, want: "can\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.site.SeccompDir, c.site.SeccompProfile = folder, "site.json"
			r := newRig(t, func(config *launcher.Config) { config.Privileges = c.site })
			spec := r.shell("c", "unshare -U true 2>/dev/null && echo can || echo cannot")
			spec.User, spec.Linux = "nobody", c.asks
			if _, stdout, stderr := r.runToEnd(spec); stdout != c.want {
				t.Errorf("stdout %q, want %q; stderr %q", stdout, c.want, stderr)
			}
		})
	}
}

func TestNoNewPrivs(t *testing.T) {
	t.Parallel()
	for _, on := range []bool{false, true} {
		r := newRigFor(t, true, func(c *launcher.Config) { c.Privileges.NoNewPrivs = on })
		spec := r.shell("c", "grep NoNewPrivs /proc/self/status; unshare -r true || echo denied")
		spec.User = "nobody"
		wanted := map[bool]string{false: "NoNewPrivs:\t0\ndenied\n", true: "NoNewPrivs:\t1\ndenied\n"}[on]
		if _, stdout, stderr := r.runToEnd(spec); stdout != wanted {
			t.Errorf("stdout %q, want %q; stderr %q", stdout, wanted, stderr)
		}
	}
	// A setuid program that lacks a capability may fail to give up root.
	r := newRig(t)
	for user, wanted := range map[string]string{"nobody": "1\n", "root": "0\n"} {
		spec := r.shell("limited-"+user, "grep NoNewPrivs /proc/self/status | cut -f 2")
		spec.User, spec.Linux.Bounding = user, []string{"CAP_KILL"}
		if _, stdout, stderr := r.runToEnd(spec); stdout != wanted {
			t.Errorf("%s: stdout %q, want %q; stderr %q", user, stdout, wanted, stderr)
		}
	}
}

// sudo would apply the rules of whichever host the container is named after.
func TestNoNewPrivsWithAnotherHostName(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.group("network"), r.group("plain"))
	for id, c := range map[string]struct{ parent, want string }{
		"own-network": {"", "1\n"}, "inherited": {"network", "1\n"}, "machine": {"plain", "0\n"},
	} {
		spec := r.shell(id, "grep NoNewPrivs /proc/self/status | cut -f 2")
		spec.User, spec.Parent = "nobody", c.parent
		if _, stdout, stderr := r.runToEnd(spec); stdout != c.want {
			t.Errorf("%s: stdout %q, want %q; stderr %q", id, stdout, c.want, stderr)
		}
	}
}

// A container has its own shared memory, of the size that it asks for, or the machine's if the site allows that.
func TestSharedMemoryOfChoice(t *testing.T) {
	t.Parallel()
	const size = "df -k /dev/shm | tail -1 | tr -s ' ' | cut -d ' ' -f 2"
	name := "mezzo-test-" + filepath.Base(t.TempDir()) + "-" + itoa(os.Getpid())
	if err := os.WriteFile("/dev/shm/"+name, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove("/dev/shm/" + name) })
	for _, image := range []bool{false, true} {
		r := newRigFor(t, image, func(c *launcher.Config) { c.Privileges.ShmSize, c.Privileges.ShareIPC = 1<<20, true })
		for id, c := range map[string]struct {
			asks          containerizer.Linux
			command, want string
		}{
			"default": {containerizer.Linux{}, size, "1024\n"},
			"asked":   {containerizer.Linux{ShmSize: 3 << 20}, size, "3072\n"},
			"shared":  {containerizer.Linux{ShareIPC: true}, "ls /dev/shm | grep " + name + "; readlink /proc/self/ns/ipc", name + "\n" + readLink(t, "/proc/self/ns/ipc") + "\n"},
		} {
			spec := r.shell(id, c.command)
			spec.Linux = c.asks
			if _, stdout, stderr := r.runToEnd(spec); stdout != c.want {
				t.Errorf("%s, image %t: stdout %q, want %q; stderr %q", id, image, stdout, c.want, stderr)
			}
		}
	}
	r := newRig(t)
	spec := r.shell("forbidden", "true")
	spec.Linux.ShareIPC = true
	r.c.Launch(t.Context(), spec)
	if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, "disallow_sharing_agent_ipc_namespace") {
		t.Errorf("message %q", failed.Message)
	}
	want[containerizer.Cleaned](r, spec.ID)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func readLink(t *testing.T, path string) string {
	t.Helper()
	to, err := os.Readlink(path)
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// A container can share the machine's processes if the site allows that. Its own still end with it, even those that try to escape.
func TestSharedProcesses(t *testing.T) {
	t.Parallel()
	for _, image := range []bool{false, true} {
		r := newRigFor(t, image, func(c *launcher.Config) { c.Privileges.SharePID = true })
		for id, end := range map[string]string{"ends": "exit 3", "destroyed": "touch ready; sleep 1000"} {
			spec := r.shell(id, "test -e /proc/"+itoa(os.Getpid())+"/stat && echo $$ >>pids; setsid sh -c 'echo $$ >>pids; sleep 1000' & "+
				"(setsid sh -c 'echo $$ >>pids; sleep 1000' &); while [ $(wc -l <pids) -lt 3 ]; do sleep 0.01; done; "+end)
			spec.Linux.SharePID = true
			if err := r.c.Launch(t.Context(), spec); err != nil {
				t.Fatal(err)
			}
			want[containerizer.Started](r, id)
			if id == "destroyed" {
				until(t, "the processes run", func() bool { return exists(filepath.Join(r.sandbox(id), "ready")) })
				r.restart()
				r.c.Destroy(t.Context(), id)
			}
			want[containerizer.Exited](r, id)
			want[containerizer.Cleaned](r, id)
			pids := strings.Fields(r.read(id, "pids"))
			if len(pids) != 3 {
				t.Errorf("image %t: the processes are %v", image, pids)
			}
			for _, pid := range pids {
				if exists("/proc/" + pid) {
					t.Errorf("image %t: process %s is still there", image, pid)
				}
			}
		}
	}
	r := newRig(t)
	spec := r.shell("forbidden", "true")
	spec.Linux.SharePID = true
	r.c.Launch(t.Context(), spec)
	if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, "disallow_sharing_agent_pid_namespace") {
		t.Errorf("message %q", failed.Message)
	}
	want[containerizer.Cleaned](r, spec.ID)
}
