package taskinfo

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestNetworks(t *testing.T) {
	t.Parallel()
	ports := []isolator.PortMapping{{HostPort: 31000, ContainerPort: 80, Protocol: "tcp"}}
	mapping := `"port_mappings": [{"host_port": 31000, "container_port": 80}]`
	for name, tt := range map[string]struct {
		info string
		want []isolator.Network
	}{
		"none":    {`{"type": "MESOS"}`, nil},
		"machine": {`{"type": "MESOS", "network_infos": [{"ip_addresses": [{"protocol": "IPv4"}]}]}`, nil},
		"two": {
			`{"type": "MESOS", "hostname": "db", "network_infos": [{"name": "a", "groups": ["g"], "ip_addresses": [{"ip_address": "10.0.0.1"}], ` + mapping + `}, {"name": "b"}]}`,
			[]isolator.Network{{Name: "a", Groups: []string{"g"}, Addresses: []string{"10.0.0.1"}, Ports: ports}, {Name: "b"}},
		},
		"Docker host":   {`{"type": "DOCKER", "docker": {"image": "i"}}`, nil},
		"Docker none":   {`{"type": "DOCKER", "docker": {"image": "i", "network": "NONE"}}`, []isolator.Network{{Name: "none"}}},
		"Docker bridge": {`{"type": "DOCKER", "docker": {"image": "i", "network": "BRIDGE", ` + mapping + `}}`, []isolator.Network{{Name: "bridge", Ports: ports}}},
		"Docker user": {
			`{"type": "DOCKER", "docker": {"image": "i", "network": "USER", ` + mapping + `}, "network_infos": [{"name": "a"}]}`, []isolator.Network{{Name: "a", Ports: ports}},
		},
	} {
		task := &mesos.TaskInfo{}
		if err := (protojson.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(`{"container": `+tt.info+`}`), task); err != nil {
			t.Fatal(err)
		}
		if got := Networks(task.GetContainer()); fmt.Sprint(got) != fmt.Sprint(tt.want) {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
		names := []string{"host"}
		if len(tt.want) > 0 {
			names = nil
		}
		for _, n := range tt.want {
			names = append(names, n.Name)
		}
		if got := NetworkNames(task); !slices.Equal(got, names) {
			t.Errorf("%s: names %v, want %v", name, got, names)
		}
	}
}

// A task uses its executor's network unless it has its own.
func TestNamesWithExecutor(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		`{"executor": {"container": {"type": "MESOS", "network_infos": [{"name": "a"}]}}}`: {"a"},
		`{"executor": {}}`: {"host"},
		`{"container": {"type": "MESOS", "network_infos": [{"name": "b"}]}, "executor": {}}`:                               {"b", "host"},
		`{"container": {}, "executor": {"container": {"type": "MESOS", "network_infos": [{"name": "a"}, {"name": "b"}]}}}`: {"a", "b"},
	} {
		task := &mesos.TaskInfo{}
		if err := (protojson.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(text), task); err != nil {
			t.Fatal(err)
		}
		if got := NetworkNames(task); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}
