package agent

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A task that has addresses and a traffic class of its own reports them, also after the agent was restarted.
func TestNetworks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	networks := []isolator.NetworkAddresses{{Network: "blue", Addresses: []string{"10.1.0.7", "fd00::7"}}}
	c := r.launch("t1", with(func(ti *mesos.TaskInfo) {
		ti.Container = containerInfo(t, `{"type": "MESOS", "network_infos": [{"name": "blue", "labels": {"labels": [{"key": "tier"}]}}]}`)
	}))
	check := func() {
		t.Helper()
		infos := r.lastUpdate("t1").GetContainerStatus().GetNetworkInfos()
		if len(infos) != 1 || infos[0].GetName() != "blue" || len(infos[0].GetIpAddresses()) != 2 ||
			infos[0].IpAddresses[0].GetIpAddress() != "10.1.0.7" || infos[0].IpAddresses[1].GetProtocol().String() != "IPv6" || infos[0].GetLabels().GetLabels()[0].GetKey() != "tier" {
			t.Errorf("networks: %v", prototext.Format(r.lastUpdate("t1")))
		}
		if class := r.lastUpdate("t1").GetContainerStatus().GetCgroupInfo().GetNetCls().GetClassid(); class != 0xaaaa0001 {
			t.Errorf("the traffic class is %x", class)
		}
	}
	r.container(containerizer.Started{ID: c, Pid: 42, Networks: networks, NetClass: 0xaaaa0001})
	check()
	r.ack("t1")
	r.ack("t1")
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running, Pid: 42, Networks: networks, NetClass: 0xaaaa0001})
	r.register()
	r.exited(c, 0)
	check()
}

// containerInfo returns a ContainerInfo from its JSON.
func containerInfo(t *testing.T, text string) *mesos.ContainerInfo {
	t.Helper()
	c := &mesos.ContainerInfo{}
	if err := mesosjson.Unmarshal([]byte(text), c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestNetworksAreRefused(t *testing.T) {
	t.Parallel()
	has, err := resource.Parse("cpus:1;ports:[31000-31001]", "*")
	if err != nil {
		t.Fatal(err)
	}
	port := func(values string) string {
		return `{"type": "MESOS", "network_infos": [{"name": "a", "port_mappings": [` + values + `]}]}`
	}
	for text, want := range map[string]string{
		`{"type": "MESOS", "network_infos": [{"name": "` + strings.Repeat("x", 17_000) + `"}]}`:                "at most 16384",
		`{"type": "MESOS", "hostname": "db"}`:                                                                  "no network of its own",
		`{"type": "MESOS", "network_infos": [{"name": "a"}, {"name": "a"}]}`:                                   `network "a" is listed twice`,
		`{"type": "MESOS", "network_infos": [{"name": "a", "ip_addresses": [{"ip_address": "x"}]}]}`:           `"x" is not an IP address`,
		`{"type": "MESOS", "network_infos": [{"name": "a", "ip_addresses": [{"ip_address": "fe80::1%x"}]}]}`:   `"fe80::1%x" is not an IP address`,
		port(`{"host_port": 22, "container_port": 22}`):                                                        "host_port 22 is not among the task's resources",
		port(`{"host_port": 31000, "container_port": 0}`):                                                      "0 is not a port of a container",
		port(`{"host_port": 31000, "container_port": 1, "protocol": "icmp"}`):                                  `protocol "icmp"`,
		port(`{"host_port": 31000, "container_port": 1}, {"host_port": 31000, "container_port": 2}`):           "host_port 31000 is mapped twice",
		`{"type": "MESOS", "network_infos": [{"port_mappings": [{"host_port": 31000, "container_port": 1}]}]}`: "need no mapping",
		`{"type": "DOCKER", "docker": {"image": "i", "network": "USER"}}`:                                      "needs the name of one network",
		`{"type": "DOCKER", "hostname": "db", "docker": {"image": "i"}}`:                                       "no network of its own",
	} {
		if err := checkNetworks(containerInfo(t, text), has); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
