//go:build linux

package e2e

import (
	"net/http"
	"os"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// mustFailWith launches a task, and checks that it fails with a message that contains want.
func mustFailWith(t *testing.T, f *cluster.Framework, id, want string, changes ...cluster.Change) {
	t.Helper()
	if s := ending(f, cluster.Shell(id, "true", changes...)); s.GetState() == mesos.TaskState_TASK_FINISHED || !strings.Contains(s.GetMessage(), want) {
		t.Errorf("%s: %s %q, want %q", id, s.GetState(), s.GetMessage(), want)
	}
}

// The add-host entries come after the usual entries in /etc/hosts, for every user and in every runtime.
func TestAddHost(t *testing.T) {
	t.Parallel()
	docker, c := asDocker(serveApp(t), false), cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	usual, err := os.ReadFile("/etc/hosts")
	if err != nil {
		t.Fatal(err)
	}
	hosts := parameters("add-host=ledger:192.0.2.7", "add-host=six=[2001:db8::7]", "add-host=outside:host-gateway", "user=nobody", "read-only=true")
	for id, change := range map[string]cluster.Change{"plain": parameters(), "mapped": userNamespace("true"), "crun": parameters("runtime=crun")} {
		out := f.Output(c.Agents[0], id, "cat /etc/hosts", docker, hosts, change)
		if !strings.HasPrefix(out, string(usual)) || !strings.HasSuffix(out, "\n192.0.2.7\tledger\n2001:db8::7\tsix\n127.0.0.1\toutside\n") {
			t.Errorf("%s has %q", id, out)
		}
	}
	mustFailWith(t, f, "own", "its own /etc/hosts", docker, hosts, secretFile("/etc/hosts", secretValue("x")))
	mustFailWith(t, f, "unknown", "this agent only has crun, runc", docker, parameters("runtime=runsc"))
	mustFailWith(t, f, "both", `its label runtime is "runc"`, docker, byRuntime("runc"), parameters("runtime=crun"))
}

// A task that asks for a runtime never runs without it.
func TestRuntimeParameterNeedsPlugin(t *testing.T) {
	t.Parallel()
	docker, c := asDocker(serveApp(t), false), cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	mustFailWith(t, f, "runsc", "this agent has no such runtime", docker, parameters("runtime=runsc"))
	if out := f.Output(c.Agents[0], "runc", "echo ran", docker, parameters("runtime=runc", "cpu-shares=512", "cgroupns=private", "network=host")); out != "ran\n" {
		t.Errorf("the task prints %q", out)
	}
}

// pathAsName mounts a Docker volume at /data. Like mesos-compose, it uses a host path as the volume's name.
func pathAsName(path string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Container.Volumes = append(t.Container.Volumes, &mesos.Volume{Mode: mesos.Volume_RO.Enum(), ContainerPath: new("/data"), Source: &mesos.Volume_Source{
			Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: new("local"), Name: &path},
		}})
	}
}

// If a volume's name is a path, both masters and agents apply the policy for host paths to that volume.
func TestVolumeNamedByPath(t *testing.T) {
	t.Parallel()
	image, folder, policies := serveApp(t), t.TempDir(), t.TempDir()
	cluster.Write(t, folder, "greeting", "hello\n")
	cluster.Write(t, policies, "authz.rego", `package mezzo.authz
default allow := true
deny contains "not that host path" if "/etc" in input.object.host_paths`)
	c := cluster.Start(t, cluster.Site{Policies: policies, AgentAuthorizer: true})
	f := cluster.Subscribe(t, c)
	for id, container := range map[string]cluster.Change{"docker": asDocker(image, false), "mesos": inImage(image)} {
		if out := f.Output(c.Agents[0], id, "cat /data/greeting", container, pathAsName(folder), cluster.User("root")); out != "hello\n" {
			t.Errorf("%s prints %q", id, out)
		}
		mustBeRefused(t, f, id+"-etc", "not that host path", container, pathAsName("/srv/../etc"))
	}
	f.Run(cluster.Shell("parent", "sleep 100000"))
	const nested = `"command":{"value":"true"},"container":{"type":"MESOS","volumes":[{"mode":"RO","container_path":"data",` +
		`"source":{"type":"DOCKER_VOLUME","docker_volume":{"driver":"local","name":"/etc"}}}]}`
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}
	api.Must(cluster.ContainerCall("LAUNCH_NESTED_CONTAINER", f.ContainerOf("parent")+".in", nested), http.StatusForbidden, "not that host path")
}

// Only a task that may be root on the machine gets more than Docker's capabilities, and only those that policy allows.
func TestRootAddsCapabilities(t *testing.T) {
	t.Parallel()
	site := guarded(t)
	site.Policies = t.TempDir()
	cluster.Write(t, site.Policies, "authz.rego", `package mezzo.authz
default allow := true
deny contains "no modules" if "CAP_SYS_MODULE" in input.object.capabilities
deny contains "only nobody" if {
	input.action == "run_task"
	input.subject.principal != "operator"
	input.object.user != "nobody"
	input.object.user_scope == "machine"
}`)
	docker, c := asDocker(imageOfApp(t), false), cluster.Start(t, site)
	add := parameters("cap-add=NET_ADMIN")

	admin := cluster.Subscribe(t, c, as(operator, "ops"))
	const netAdmin = `set -- $(grep CapEff /proc/self/status); echo $((0x$2 >> 12 & 1))`
	for _, user := range []string{"root", "app"} {
		if out := admin.Output(c.Agents[0], user, netAdmin, docker, add, cluster.User(user)); out != "1\n" {
			t.Errorf("NET_ADMIN of %s is %q", user, out)
		}
	}
	mustBeRefused(t, admin, "module", "no modules", docker, parameters("cap-add=SYS_MODULE"))
	admin.Teardown()

	team := cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	mustFailWith(t, team, "namespace", "CAP_NET_ADMIN, but only root on the machine may", docker, add, cluster.User("root"))
	mustFailWith(t, team, "account", "only root may", docker, add, cluster.User("nobody"))
}

// Listing a folder in allowed_devices allows the devices in that folder.
func TestFolderOfDevices(t *testing.T) {
	t.Parallel()
	docker, c := asDocker(serveApp(t), false), cluster.Start(t, cluster.Site{Agent: `allowed_devices = ["/dev/net"]`})
	f := cluster.Subscribe(t, c)
	if out := f.Output(c.Agents[0], "tun", "true </dev/net/tun && echo opened", docker, parameters("device=/dev/net")); out != "opened\n" {
		t.Errorf("the task prints %q", out)
	}
	mustFailWith(t, f, "other", "allowed_devices of this agent only has /dev/net", docker, parameters("device=/dev/ne"))
}
