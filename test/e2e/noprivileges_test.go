//go:build linux

package e2e

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The parameter applies to a task, its check and commands that enter it as any user, whichever runtime starts the container.
func TestNoNewPrivilegesWithEveryRuntime(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	const isSet = "grep -q 'NoNewPrivs:.1' /proc/self/status"
	for _, runtime := range []string{"", "runc", "crun"} {
		id := "with-" + runtime
		task := cluster.Shell(id, isSet+" && exec sleep 1000", asDocker(image, false), byRuntime(runtime), cluster.User("root"),
			parameters("security-opt=no-new-privileges", "pids-limit=100"))
		task.HealthCheck = &mesos.HealthCheck{
			Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: new(isSet)},
			DelaySeconds: new(0.0), IntervalSeconds: new(0.2),
		}
		f.Run(task)
		f.AwaitStatus(id, "is healthy", (*mesos.TaskStatus).GetHealthy)
		for _, user := range []string{"root", "1000"} {
			if r := c.Mezzo("exec", "--user", user, id, "--", "sh", "-c", isSet); r.Status != 0 {
				t.Errorf("%s as %s: %s", id, user, r)
			}
		}
	}
}
