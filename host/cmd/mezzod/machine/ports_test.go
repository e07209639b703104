package machine

import (
	"errors"
	"net"
	"runtime"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestNewMachineOffersItsFreePorts(t *testing.T) {
	t.Parallel()
	tables := t.TempDir()
	for name, text := range map[string]string{
		"tcp":  "sl local_address rem_address st\n0: 0100007F:1538 00000000:0000 0A 0\n1: 0100007F:2000 0100007F:0050 01 0\n",
		"udp6": "0: 00000000000000000000000000000000:7FFF 00000000000000000000000000000000:0000 07 0\n",
	} {
		if err := writeFile(tables+"/"+name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const free = "ports:[1024-5049,5058-5431,5433-32766]"
	for given, want := range map[string]string{
		"": free, "cpus:2;": "cpus:2;" + free, "transports:2": "transports:2;" + free, "ports(web):[80-80]": "ports(web):[80-80]",
		`[{"name":"cpus","type":"SCALAR","scalar":{"value":2}}]`: "cpus:2;" + free,
	} {
		r := &record{Settings: Settings{Address: "10.0.0.1", Port: DefaultPort, Resources: given}, Masters: []string{"10.0.0.1:5050"}}
		r.Traits = &clusterfile.Traits{}
		choosePorts(r, tables)
		dir := t.TempDir()
		m := &Machine{config: dir, data: dir}
		if err := errors.Join(m.advance(r, member), writeFile(m.configFile(agent), m.render(r, agent), 0o644)); err != nil {
			t.Fatal(err)
		}
		settings, err := config.LoadUnlocked(m.configFile(agent))
		if err != nil {
			t.Fatal(err)
		}
		got, err := resource.Parse(settings.Agent.Resources, "*")
		if wanted, _ := resource.Parse(want, "*"); err != nil || !got.Equal(wanted) {
			t.Errorf("--resources %q: got %s, %v", given, settings.Agent.Resources, err)
		}
	}
}

func TestPortsInUseAreSeen(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if used, _ := portsInUse(socketTables); used[portOf(l.Addr().String())] != (runtime.GOOS == "linux") {
		t.Errorf("%s is in use, but got %v", l.Addr(), used)
	}
}
