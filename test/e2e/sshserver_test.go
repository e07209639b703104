//go:build linux

package e2e

import (
	"testing"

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
