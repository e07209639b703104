//go:build linux

package e2e

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The server greets its client, and then fails, because exec gives it no input.
func TestSSHServerInOtherRuntimes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	asks := secretVariable("MEZZO_SSH_SERVER", secretValue("true"))
	f.Run(cluster.Shell("image", stayUp, asks, byRuntime("runc"), inImage(shellImage(t))),
		cluster.Shell("plain", stayUp, asks, byRuntime("crun")))
	for _, task := range []string{"image", "plain"} {
		f.Await(task, mesos.TaskState_TASK_RUNNING)
		mustSay(t, c.Mezzo("exec", task, "--", "sh", "-c", inOtherRuntime+" && $MESOS_SANDBOX/.mezzo-sshd >&2"), 1, "SSH-2.0-", "shake hands")
	}
}

// Each container changes only its own /etc/passwd, so the second one finds the image's dot files, too.
func TestHomeVolumeInEveryRuntime(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}, User: "app"},
		file{name: "etc/passwd", content: "app:x:1:2::/home/app:\n", mode: 0o644},
		file{name: "home/app/.profile", content: "settings\n", mode: 0o600}))
	runtimes := withRuntimes(t, nil)
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return runtimes(c) + c.Plugin("volume", "local", "") }})
	f := cluster.Subscribe(t, c)
	for _, runtime := range everyRuntime {
		withHome := func(task *mesos.TaskInfo) {
			withLocalVolume("home"+runtime, "16MiB")(task)
			volumes := task.Container.Volumes
			asDocker(image, false)(task)
			task.Container.Volumes, volumes[0].ContainerPath = volumes, new("/home/me")
		}
		got := f.Output(c.Agents[0], "task"+runtime, "cat /etc/passwd /home/me/.profile", withHome, byRuntime(runtime),
			secretVariable("MEZZO_HOME_VOLUME", secretValue("/home/me")))
		if want := "app:x:1:2::/home/me:\nsettings\n"; got != want {
			t.Errorf("runtime %q: got %q, want %q", runtime, got, want)
		}
	}
}
