//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func userNamespace(value string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("user_namespace"), Value: &value}}}
	}
}

// imageWithUsers returns the name of an image that has users and a file of one of them.
func imageWithUsers(t *testing.T) string {
	t.Helper()
	return push(t, serveRegistry(t, nil)+"/users:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}},
		file{name: "etc/passwd", content: "mezzo-app:x:4321:4321::/:\nmezzo-high:x:70000:70000::/:\n", mode: 0o644},
		file{name: "owned", mode: 0o600, owner: 4321}))
}

const printMapping = "echo $(cat /proc/self/uid_map)"

// In a user namespace, a task has other IDs on the machine, but its files look and work as they do without one.
func TestUserNamespace(t *testing.T) {
	t.Parallel()
	image, folder := imageWithUsers(t), t.TempDir()
	if err := os.Chmod(folder, 0o777); err != nil {
		t.Fatal(err)
	}
	paths := func(t *mesos.TaskInfo) {
		t.Container.Volumes = append(t.Container.Volumes,
			&mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String("machine"), HostPath: &folder},
			&mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String("/scratch"), HostPath: proto.String("tmp")})
	}
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	for user, id := range map[string]uint32{"root": 0, "mezzo-app": 4321} {
		f.Run(cluster.Shell(user, "set -e; "+printMapping+`; echo x >>/owned; echo x >>/more/owned; touch new /scratch/new /dev/shm/new machine/`+user+`
			echo $(busybox stat -c %u /bin/busybox /owned /more/owned /dev/null) $(cat /secret) >>/dev/stdout`,
			cluster.User(user), userNamespace("true"), inImage(image), paths,
			withImageAt("/more", image, mesos.Volume_RW), secretFile("/secret", secretValue("hush"))))
		f.End(user, "STARTING RUNNING FINISHED")
		if out := f.SandboxFile(a, user, "stdout"); out != "0 1879048192 65536\n0 4321 4321 0 hush\n" {
			t.Errorf("%s prints %q", user, out)
		}
		var s syscall.Stat_t
		if err := syscall.Stat(filepath.Join(folder, user), &s); err != nil || s.Uid != id {
			t.Errorf("on the machine, the file of %s belongs to %d: %v", user, s.Uid, err)
		}
	}
	for want, task := range map[string]*mesos.TaskInfo{
		"which needs an image":   cluster.Shell("plain", "true", userNamespace("true")),
		"must be true or false":  cluster.Shell("typo", "true", userNamespace("yes"), inImage(image)),
		"can't be privileged":    cluster.Shell("privileged", "true", userNamespace("true"), asDocker(image, false), privileged),
		"has only IDs up to 655": cluster.Shell("high", "true", userNamespace("true"), inImage(image), cluster.User("mezzo-high")),
	} {
		f.Launch(task)
		s := f.AwaitStatus(task.GetTaskId().GetValue(), "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), want) {
			t.Errorf("%s %q, want %q", s.GetState(), s.GetMessage(), want)
		}
	}
}

// Root in a user namespace isn't root on the machine, so it can't have root's files fetched, either.
func TestUserNamespaceFetchesWithoutRoot(t *testing.T) {
	t.Parallel()
	fetchWithoutRoot(t, cluster.Site{Agent: "user_namespaces = true"})
}

// The same goes for root in any other image.
func TestImageFetchesWithoutRoot(t *testing.T) {
	t.Parallel()
	fetchWithoutRoot(t, cluster.Site{})
}

func fetchWithoutRoot(t *testing.T, site cluster.Site) {
	t.Helper()
	image, folder := imageWithUsers(t), t.TempDir()
	open, closed := cluster.Write(t, folder, "open", "for all"), cluster.Write(t, folder, "closed", "for root")
	if err := errors.Join(os.Chmod(filepath.Dir(folder), 0o755), os.Chmod(folder, 0o755), os.Chmod(open, 0o644), os.Chmod(closed, 0o640)); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, site)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	for name, path := range map[string]string{"open": open, "closed": closed} {
		f.Launch(cluster.Shell(name, "cat "+name, cluster.User("root"), userNamespace("false"), inImage(image), cluster.Fetching(uri("file://"+path))))
	}
	f.End("open", "STARTING RUNNING FINISHED")
	last := f.AwaitStatus("closed", "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if !strings.Contains(last.GetMessage(), "permission denied") {
		t.Errorf("root's file: %s, and the task prints %q", last.GetState(), f.SandboxFile(a, "closed", "stdout"))
	}
}

// With user_namespaces, a task can't do without one, and not even SYS_ADMIN lets it change its mounts.
func TestUserNamespacesForAll(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `
  user_namespaces         = true
  user_namespace_first_id = 1000000
  bounding_capabilities   = ["SYS_ADMIN"]
  images { backend = "copy" }`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("image", printMapping+"; touch /new && ! busybox umount -l /proc/sys", userNamespace("false"), inImage(imageWithUsers(t))))
	f.Run(cluster.Shell("plain", "true"))
	f.End("image", "STARTING RUNNING FINISHED")
	f.End("plain", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "image", "stdout"); out != "0 1000000 65536\n" {
		t.Errorf("it prints %q", out)
	}
}

// User namespaces and the users of an image also work in the tasks of a group, and in debug containers with a terminal.
func TestNestedUsers(t *testing.T) {
	t.Parallel()
	image, c := imageWithUsers(t), cluster.Start(t, cluster.Site{Agent: `max_output_size = "1MiB"`})
	f := cluster.Subscribe(t, c)
	for mapped, mapping := range map[string]string{"true": "0 1879048192 65536", "false": "0 0 4294967295"} {
		f.LaunchGroup(cluster.DefaultExecutor("pod-"+mapped), cluster.Shell(mapped, "head -c 1100000 /dev/zero; exec sleep 100000",
			cluster.User("mezzo-app"), userNamespace(mapped), inImage(image), inParent()))
		s := f.AwaitStatus(mapped, "starts", func(s *mesos.TaskStatus) bool { return s.GetState() != mesos.TaskState_TASK_STARTING })
		if s.GetState() != mesos.TaskState_TASK_RUNNING {
			t.Fatal(s.GetMessage())
		}
		cluster.Eventually(t, "the command sees rotated output", func() error {
			r := c.Mezzo("exec", "-t", mapped, "--", "sh", "-c", printMapping+" $(busybox id -u) $(busybox stat -c %u stdout stdout.1 $(busybox tty))")
			if strings.TrimSpace(r.Stdout) != mapping+" 4321 4321 4321 4321" {
				return errors.New(r.String())
			}
			return nil
		})
		f.Kill(mapped, 0)
	}
}

// The kernel counts what a user namespace uses for its owner, too. If others had the same owner, a task could use up their signals,
// and their mezzo-init would wait for its own threads forever.
func TestUserNamespaceTakesNothingFromOthers(t *testing.T) {
	t.Parallel()
	image, c := imageWithUsers(t), cluster.New(t, cluster.Site{})
	c.Agents[0].Through = []string{"prlimit", "--sigpending=2000"}
	c.Start()
	f := cluster.Subscribe(t, c)
	const hoard = `sleep 300 & kill -STOP $!
		until busybox grep -q stopped /proc/$!/status; do :; done
		for i in $(busybox seq 2500); do kill -40 $!; done; echo full; sleep 300`
	f.Run(cluster.Shell("hoarder", hoard, cluster.User("nobody"), userNamespace("true"), inImage(image)))
	f.Await("hoarder", mesos.TaskState_TASK_RUNNING)
	cluster.Eventually(t, "the signals", func() error {
		if out := f.SandboxFile(c.Agents[0], "hoarder", "stdout"); out != "full\n" {
			return fmt.Errorf("stdout %q", out)
		}
		return nil
	})
	for _, mapped := range []string{"false", "true"} {
		f.Run(cluster.Shell(mapped, "true", cluster.User("nobody"), userNamespace(mapped), inImage(image)))
		f.End(mapped, "STARTING RUNNING FINISHED")
	}
}

// What root writes to a volume belongs to root on the machine. A task without an image must not become root by running it.
func TestUserNamespaceLeavesNoWayToRoot(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	if err := errors.Join(os.Chmod(folder, 0o755), os.Chmod(filepath.Dir(folder), 0o755)); err != nil {
		t.Fatal(err)
	}
	volumes := func(t *mesos.TaskInfo) {
		t.Container.Volumes = []*mesos.Volume{
			{Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String("/data"), HostPath: &folder},
			{Mode: mesos.Volume_RO.Enum(), ContainerPath: proto.String("/id"), HostPath: proto.String("/usr/bin/id")},
		}
	}
	c := cluster.Start(t, cluster.Site{Agent: "user_namespaces = true"})
	f := cluster.Subscribe(t, c)
	f.Output(c.Agents[0], "plant", "busybox cp /id /data/id && busybox chmod 4755 /data/id", cluster.User("root"), inImage(imageWithUsers(t)), volumes)
	if out := f.Output(c.Agents[0], "run", folder+"/id -un", cluster.User("nobody")); strings.TrimSpace(out) != "nobody" {
		t.Errorf("the program runs as %q", out)
	}
}

// Root in a user namespace can't change the attributes of files. Through its image's overlay, it could otherwise leave its disk quota.
func TestUserNamespaceKeepsProject(t *testing.T) {
	t.Parallel()
	image := imageWithUsers(t)
	programs := func(t *mesos.TaskInfo) { // the image has no chattr
		for _, path := range []string{"/usr", "/lib", "/lib64"} {
			if source, err := filepath.EvalSymlinks(path); err == nil {
				t.Container.Volumes = append(t.Container.Volumes, &mesos.Volume{Mode: mesos.Volume_RO.Enum(), ContainerPath: &path, HostPath: &source})
			}
		}
	}
	c := cluster.Start(t, cluster.Site{})
	out := cluster.Subscribe(t, c).Output(c.Agents[0], "root", "/usr/bin/chattr -P /etc 2>&1; true", userNamespace("true"), inImage(image), programs)
	if !strings.Contains(out, "Operation not permitted while setting flags") {
		t.Errorf("chattr prints %q", out)
	}
}
