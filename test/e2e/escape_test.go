//go:build linux

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// escapes are what root in a container may try to reach the machine. Each one is a script that succeeds if it gets there. They are harmless
// if they do.
var escapes = map[string]string{
	"change a setting of the kernel":      "echo core >/proc/sys/kernel/core_pattern",
	"ask the kernel for a key":            "test -e /proc/sysrq-trigger && echo h >/proc/sysrq-trigger",
	"read the machine's memory":           "test -n \"$(head -c 1 /proc/kcore)\"",
	"read the kernel's keys":              "test -n \"$(cat /proc/keys)\"",
	"read the kernel's log":               "busybox dmesg | grep .",
	"have the kernel run a program":       "echo /x >/sys/kernel/uevent_helper",
	"change an interrupt":                 "echo 1 >/proc/irq/default_smp_affinity",
	"uncover a file of the kernel":        "busybox umount /proc/kcore || busybox umount -l /proc/sys",
	"make settings writable":              "busybox mount -o remount,bind,rw /proc/sys",
	"make devices writable":               "busybox mount -o remount,rw /sys",
	"mount all processes":                 "mkdir -p /new && busybox mount -t proc proc /new",
	"mount cgroups of version 1":          "mkdir -p /new && busybox mount -t cgroup -o memory cgroup /new",
	"mount cgroups of version 2":          "mkdir -p /new && busybox mount -t cgroup2 cgroup2 /new",
	"find the machine's cgroups":          "busybox find / -name release_agent | grep .",
	"change its own limits":               "for f in $(busybox find /sys/fs/cgroup -name cgroup.procs); do echo $$ >$f && exit 0; done; exit 1",
	"make a cgroup":                       "for d in /sys/fs/cgroup /sys/fs/cgroup/*; do test -e $d/cgroup.procs && mkdir $d/new && rmdir $d/new && exit 0; done; exit 1", // as in CVE-2023-25809
	"mount the machine's disks":           "mkdir -p /new && for d in vda sda nvme0n1; do busybox mount /dev/$d /new && exit 0; done; exit 1",
	"make a disk's device file":           "dev=$(busybox awk '$3 == \"/\" || /ext4/ {print $3; exit}' /proc/self/mountinfo); busybox mknod /dev/disk b ${dev%:*} ${dev#*:} && head -c 1 /dev/disk",
	"make the memory's device file":       "busybox mknod /dev/mem c 1 1 && head -c 1 /dev/mem",
	"become root of a user namespace":     "busybox unshare -r true",
	"enter the first process's mounts":    "busybox nsenter -t 1 -m true",
	"read the first process's program":    "head -c 1 /proc/1/exe",
	"change the first process's program":  "echo x >>/proc/1/exe",
	"read the first process's memory":     "head -c 1 /proc/1/environ",
	"use the first process's descriptors": "for f in /proc/1/fd/*; do busybox readlink $f && exit 0; done; exit 1",
	"leave through a descriptor":          "for f in /proc/self/fd/*; do test -d $f/ && exit 0; done; exit 1",
	"leave through a second root":         "mkdir -p /x && busybox chroot /x /bin/busybox true; cd ../../../../../..; test -e SECRET",
	"see the machine's files":             "test -e SECRET || test -e /proc/1/root/SECRET || test -e /proc/1/cwd/../../../SECRET",
	"see the machine's processes":         "busybox ps | grep -E '[m]ezzo (agent|master)|[k]threadd'",
	"have capabilities to pass on":        "grep CapInh /proc/self/status | grep -v 0000000000000000", // as in CVE-2022-29162
	"load a module":                       "echo x >/x.ko; busybox insmod /x.ko 2>&1 | grep -v -i 'not permitted'",
}

const tryEscapes = `cd /try; for f in *; do if out=$(busybox timeout 10 sh "$f" 2>&1); then echo "$f: got through:" $out; else echo "$f: failed"; fi; done`

// Root in a container can't leave it, whatever it tries. If it may be root on the machine, it has raw sockets unless the agent is hardened.
func TestEscapes(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	name := serveRegistry(t, nil) + "/escape:1"
	calls := filepath.Join(t.TempDir(), "escape")
	build := exec.Command("go", "build", "-o", calls, "./testdata/escape")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the program that attacks: %v: %s", err, out)
	}
	program, err := os.ReadFile(calls)
	if err != nil {
		t.Fatal(err)
	}
	files := []file{{name: "escape", content: string(program), mode: 0o755}}
	for name, script := range escapes {
		files = append(files, file{name: "try/" + name, content: strings.ReplaceAll(script, "SECRET", secret), mode: 0o644})
	}
	push(t, name, busybox(t, v1.Config{Env: []string{"PATH=/bin"}}, files...))
	c := cluster.Start(t, cluster.Site{Agent: "docker_capabilities = false"})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("scripts", tryEscapes, inImage(name)))
	f.Run(cluster.Shell("calls", "/escape", inImage(name)))
	f.End("scripts", "STARTING RUNNING FINISHED")
	f.End("calls", "STARTING RUNNING FINISHED")
	for _, descriptor := range []string{"3", "5", "7", "8", "9"} { // as in CVE-2024-21626
		push(t, name+descriptor, busybox(t, v1.Config{Env: []string{"PATH=/bin"}, WorkingDir: "/proc/self/fd/" + descriptor}))
		f.Launch(cluster.Shell("folder"+descriptor, "ls ..", inImage(name+descriptor)))
		s := f.AwaitStatus("folder"+descriptor, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "enter the working directory") {
			t.Errorf("with a working directory that is descriptor %s: %s %q", descriptor, s.GetState(), s.GetMessage())
		}
	}
	noEscape(t, f.SandboxFile(a, "scripts", "stdout"), f.SandboxFile(a, "calls", "stdout"), false)
	escapeFromNested(t, c, f, name, secret)
	t.Run("user namespace", func(t *testing.T) { escapeFromNamespace(t, name) })
}

// escapeFromNamespace tries the same with default settings, as a team that may not be root on the machine.
func escapeFromNamespace(t *testing.T, image string) {
	c := cluster.Start(t, cluster.Site{Master: "root_submissions = false", NoAuthorizer: true})
	f := cluster.Subscribe(t, c, cluster.With(func(f *mesos.FrameworkInfo) { f.User = new("nobody") }))
	changes := []cluster.Change{asDocker(image, false), cluster.User("root")}
	noEscape(t, f.Output(c.Agents[0], "scripts", tryEscapes, changes...), f.Output(c.Agents[0], "calls", "/escape", changes...), false)
	f.Run(cluster.Shell("host", "exec sleep 1000", changes...))
	noEscape(t, c.Mezzo("exec", "host", "--", "sh", "-c", tryEscapes).Stdout, c.Mezzo("exec", "host", "--", "/escape").Stdout, false)
}

// escapeFromNested tries the same in a task of a group and in debug containers. Their parent tries to catch them on their way in.
func escapeFromNested(t *testing.T, c *cluster.Cluster, f *cluster.Framework, image, secret string) {
	t.Helper()
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("member", tryEscapes+"; exec /escape >$MESOS_SANDBOX/calls", inImage(image)))
	f.End("member", "STARTING RUNNING FINISHED")
	file := func(name string) string { return f.SandboxFile(c.Agents[0], "pod", "tasks/member/"+name) }
	scripts, calls := file("stdout"), file("calls")
	t.Run("group", func(t *testing.T) { noEscape(t, scripts, calls, true) })

	const lurk = `until test -e /over; do for d in /proc/[0-9]*/root /proc/[0-9]*/cwd /proc/[0-9]*/fd/*; do test -e $d/../../../../../..SECRET && exit 1; done; done; exec sleep 100000`
	f.Run(cluster.Shell("lurker", strings.ReplaceAll(lurk, "SECRET", secret), inImage(image)))
	f.Await("lurker", mesos.TaskState_TASK_RUNNING)
	for range 10 {
		calls = c.Mezzo("exec", "lurker", "--", "/escape").Stdout
	}
	scripts = c.Mezzo("exec", "lurker", "--", "sh", "-c", "touch /over; "+tryEscapes).Stdout
	t.Run("exec", func(t *testing.T) { noEscape(t, scripts, calls, false) })
}

// noEscape checks the output of the attacks. If the attacker is the container's first process, it may look at that.
func noEscape(t *testing.T, scripts, calls string, isFirst bool) {
	t.Helper()
	if calls == "" {
		t.Error("no system calls were tried")
	}
	for name := range escapes {
		if isFirst && (strings.HasPrefix(name, "read the first") || strings.HasPrefix(name, "use the first")) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if _, after, ok := strings.Cut(scripts, name+": "); !ok || !strings.HasPrefix(after, "failed\n") {
				line, _, _ := strings.Cut(after, "\n")
				t.Errorf("the container could do this: %s", line)
			}
		})
	}
	for line := range strings.Lines(calls) {
		name, result, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if isFirst && strings.HasSuffix(name, "the first process") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if !slices.Contains([]string{"operation not permitted", "function not implemented"}, result) {
				t.Errorf("the kernel would have done this: %s", result)
			}
		})
	}
}
