//go:build linux

package network

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// docker makes a task a container of type DOCKER, as Marathon does for most apps.
func docker(network mesos.ContainerInfo_DockerInfo_Network, networks ...string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		joining(networks...)(t)
		t.Container.Type = mesos.ContainerInfo_DOCKER.Enum()
		t.Container.Docker = &mesos.ContainerInfo_DockerInfo{Image: proto.String("box"), Network: &network}
	}
}

func inUserNamespace(t *mesos.TaskInfo) {
	t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("user_namespace"), Value: proto.String("true")}}}
}

// With ipMasq, a connection from a port below 1024 seems to come from root on the agent. NFS servers trust those, so a site can reserve them.
func TestLowPortsAreForRoot(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("bridge", 211)
	lan.SaveImage(t, s.dir)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator, Agent: fmt.Sprintf("unprivileged_low_ports = false\n  images {\n    registry = %q\n  }", s.dir)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	const look = "busybox cat /proc/sys/net/ipv4/ip_unprivileged_port_start"
	for user, want := range map[string]string{"root": "0\n", "nobody": "1024\n"} {
		as := func(t *mesos.TaskInfo) { t.Command.User = &user }
		f.Run(cluster.Shell(user, look, docker(mesos.ContainerInfo_DockerInfo_BRIDGE), inUserNamespace, as))
		f.End(user, "STARTING RUNNING FINISHED")
		if out := f.SandboxFile(a, user, "stdout"); out != want {
			t.Errorf("the lowest port for %s is %q, want %q", user, out, want)
		}
	}
	s.awaitNothingLeft(a)
}

// Containers of type DOCKER have the networks HOST, BRIDGE, NONE and USER, and port mappings.
func TestDockerNetworks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("bridge", 206)
	s.bridge("blue", 207)
	lan.SaveImage(t, s.dir)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator, Agent: fmt.Sprintf("  images {\n    registry = %q\n  }", s.dir)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	mapped := func(t *mesos.TaskInfo) {
		withPort(31997)(t)
		t.Container.Docker.PortMappings = []*mesos.ContainerInfo_DockerInfo_PortMapping{{HostPort: proto.Uint32(31997), ContainerPort: proto.Uint32(80)}}
	}
	f.Run(cluster.Shell("server", "exec busybox nc -ll -p 80 -e /bin/busybox hostname", docker(mesos.ContainerInfo_DockerInfo_BRIDGE), mapped,
		inUserNamespace)) // port 80 works even there
	host := f.Await("server", mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetContainerId().GetValue()
	const look = "busybox cat /etc/hosts; busybox cat /proc/net/dev | busybox grep -c :; busybox test -s /etc/resolv.conf || echo empty"
	for id, tt := range map[string]struct {
		network  mesos.ContainerInfo_DockerInfo_Network
		networks []string
		want     string
	}{
		"none": {mesos.ContainerInfo_DockerInfo_NONE, nil, "ip6-loopback\n1\n"},
		"user": {mesos.ContainerInfo_DockerInfo_USER, []string{"blue"}, "\n10.207.0.2 "},
	} {
		f.Run(cluster.Shell(id, look, docker(tt.network, tt.networks...)))
		f.End(id, "STARTING RUNNING FINISHED")
		if out := f.SandboxFile(a, id, "stdout"); !strings.Contains(out, tt.want) {
			t.Errorf("%s: %q, want %q", id, out, tt.want)
		}
	}
	ask := "until busybox nc 10.206.0.1 31997 </dev/null; do busybox sleep 0.1; done"
	f.Run(cluster.Shell("client", ask, docker(mesos.ContainerInfo_DockerInfo_HOST)))
	f.End("client", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "client", "stdout"); out != host+"\n" {
		t.Errorf("the server's port answers %q, want %q", out, host)
	}
	f.Kill("server", 0)
	f.End("server", "STARTING RUNNING KILLED")
	s.awaitNothingLeft(a)
}
