//go:build linux

package e2e

import (
	"os"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// parameters adds parameters for `docker run`, each as KEY=VALUE.
func parameters(pairs ...string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		for _, pair := range pairs {
			key, value, _ := strings.Cut(pair, "=")
			t.Container.Docker.Parameters = append(t.Container.Docker.Parameters, &mesos.Parameter{Key: &key, Value: &value})
		}
	}
}

func privileged(t *mesos.TaskInfo) { t.Container.Docker.Privileged = proto.Bool(true) }

// serveApp returns the name of a small image.
func serveApp(t *testing.T) string {
	t.Helper()
	name := serveRegistry(t, nil) + "/team/app:1"
	push(t, name, busybox(t, v1.Config{Env: []string{"PATH=/bin"}, Entrypoint: []string{"cat"}, Cmd: []string{"/etc/motd"}}))
	return name
}

// Containers of type DOCKER can be privileged, and have parameters for `docker run`.
func TestDockerParameters(t *testing.T) {
	t.Parallel()
	name, data := serveApp(t), t.TempDir()
	cluster.Write(t, data, "greeting", "hello\n")
	c := cluster.Start(t, cluster.Site{
		Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") },
		Agent:     `allowed_devices = ["/dev/kmsg", "/dev/net/tun"]`,
	})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	own, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, effective, _ := strings.Cut(string(own), "CapEff:\t")
	effective, _, _ = strings.Cut(effective, "\n")
	for id, tt := range map[string]struct {
		task *mesos.TaskInfo
		want string
	}{
		"parameters": {cluster.Shell("parameters", `echo $A; id -u; pwd; ulimit -n; cat /data/greeting; touch /data/x /v/x || echo read-only; test -n "$MESOS_CONTAINER_NAME" && grep CapBnd /proc/self/status`,
			asDocker(name, false), parameters("env=A=b", "user=nobody", "workdir=/srv", "ulimit=nofile=99", "volume="+data+":/data:ro", "v=kept:/v", "cap-drop=ALL")),
			"b\n65534\n/srv\n99\nhello\nread-only\nCapBnd:\t0000000000000000\n"},
		"groups": {cluster.Shell("groups", "id -G", asDocker(name, false), parameters("user=nobody", "group-add=998", "memory-swap=-1", "log-driver=syslog")),
			"65534 998\n"},
		"entrypoint": {cluster.Program("entrypoint", []string{"a"}, asDocker(name, false), parameters("entrypoint=echo"), without("a", "b")), "a b\n"},
		"protected": {cluster.Shell("protected", `touch /x || touch /etc/x || touch here /run/x && stat -c %a /run && df -m /run | grep -c ' 3 ' && true >>/dev/kmsg </dev/net/tun && echo opened`,
			asDocker(name, false), parameters("read-only=true", "tmpfs=/run:size=3m,mode=750", "device=/dev/kmsg")), "750\n1\nopened\n"},
		"privileged": {cluster.Shell("privileged", "grep CapEff /proc/self/status; test -w /proc/sys/kernel/domainname && test -e /dev/kmsg && echo all",
			asDocker(name, false), privileged), "CapEff:\t" + effective + "\nall\n"},
	} {
		f.Run(tt.task)
		f.End(id, "STARTING RUNNING FINISHED")
		if out := f.SandboxFile(a, id, "stdout"); out != tt.want {
			t.Errorf("%s prints %q, want %q; stderr %q", id, out, tt.want, f.SandboxFile(a, id, "stderr"))
		}
	}
	f.Launch(cluster.Shell("refused", "true", asDocker(name, false), parameters("memory=1g")))
	if last := f.End("refused", "ERROR"); !strings.Contains(last.GetMessage(), "the Docker parameter memory is not supported") {
		t.Errorf("the message is %q", last.GetMessage())
	}
	f.Launch(cluster.Shell("device", "true", asDocker(name, false), parameters("device=/dev/mem")))
	if last := f.End("device", "FAILED"); !strings.Contains(last.GetMessage(), "allowed_devices of this agent only has /dev/kmsg") {
		t.Errorf("the message is %q", last.GetMessage())
	}
	f.Launch(cluster.Shell("web", "true", asDocker(name, false), privileged, cluster.User("nobody"), imageUser("false")))
	if last := f.End("web", "FAILED"); !strings.Contains(last.GetMessage(), "only root") {
		t.Errorf("the message is %q", last.GetMessage())
	}
}

// With docker_ignore_runtime, only containers of type DOCKER get an image's command, environment and working directory.
func TestIgnoreRuntime(t *testing.T) {
	t.Parallel()
	name := push(t, serveRegistry(t, nil)+"/app", busybox(t, v1.Config{Env: []string{"FROM=image"}, Entrypoint: []string{"echo"}, Cmd: []string{"id"}, WorkingDir: "/srv"}))
	c := cluster.Start(t, cluster.Site{Agent: "images { docker_ignore_runtime = true }"})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	if out := f.Output(a, "mesos", "echo $FROM $PWD", inImage(name)); out != "/mnt/mesos/sandbox\n" {
		t.Errorf("type MESOS: %q", out)
	}
	if out := f.Output(a, "docker", "echo $FROM $PWD", asDocker(name, false)); out != "image /srv\n" {
		t.Errorf("type DOCKER: %q", out)
	}
	f.Launch(cluster.Shell("own", "", inImage(name), without()))
	mustNotStart(f, "own", "names a program")
}
