//go:build linux

package network

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// The definition is in the format from before Marathon 1.5.
func TestMarathonDockerApp(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("bridge", 231)
	lan.SaveImage(t, s.dir)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator, Agent: fmt.Sprintf("  images {\n    registry = %q\n  }", s.dir)})
	dir := t.TempDir()
	cluster.Write(t, dir, "app.json", fmt.Sprintf(`{"id": "box", "cpus": 0.1, "executor": "", "storeUrls": [], "uris": [], "ipAddress": null,
		"args": ["/bin/sh", "-c", "echo $A $B $PORT_8080 >/www/index.html; exec busybox httpd -f -p 8080 -h /www"],
		"env": {"B": {"secret": "s"}}, "secrets": {"s": {"source": "word"}}, "ports": [0], "healthChecks": [{"port": 8080, "intervalSeconds": 1}],
		"container": {"type": "DOCKER", "volumes": [{"containerPath": "/www", "hostPath": %q, "mode": "RW"}], "docker": {
			"image": "box", "network": "BRIDGE", "portMappings": [{"containerPort": 8080, "hostPort": 31931}],
			"parameters": [{"key": "env", "value": "A=parameter"}, {"key": "log-driver", "value": "syslog"}]}}}`, dir))
	out := c.Script(t, dir, `api=$MEZZO_SCHEDULER/v2
		printf secret | mezzo job secret set word >&2
		curl -sS --fail-with-body $api/apps --json @app.json >&2
		until curl -sS $api/apps/box | jq -e '.app | .lastTaskFailure // .tasksHealthy == 1' >&2; do sleep 0.2; done
		curl -sS 10.231.0.1:31931`, "MEZZO_SCHEDULER="+c.StartJobs().Address, "no_proxy=*")
	if out != "parameter secret 31931\n" {
		t.Errorf("the page says %q", out)
	}
}

// In container mode, a mapping has a host port only if it asks for one. The servers listen only on the container's address.
func TestMarathonContainerNetwork(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("lan", 229)
	c, dir := cluster.Start(t, cluster.Site{Isolators: s.isolator}), t.TempDir()
	cluster.Write(t, dir, "app.json", `{"id": "lan", "cpus": 0.1, "ipAddress": {"networkName": "lan"}, "healthChecks": [{"intervalSeconds": 1}],
		"cmd": "echo $PORT0 $PORT1 $PORT2 >index.html; a=$(hostname -i); busybox httpd -p $a:53; exec busybox httpd -f -p $a:$PORT_WEB",
		"container": {"type": "MESOS", "portMappings": [{"containerPort": 8080, "name": "web"},
			{"containerPort": 53, "hostPort": 31929}, {"containerPort": 53, "hostPort": 31929, "protocol": "udp"}]}}`)
	out := c.Script(t, dir, `api=$MEZZO_SCHEDULER/v2
		curl -sS --fail-with-body $api/apps --json @app.json >&2
		until curl -sS $api/apps/lan | jq -e '.app | .lastTaskFailure // .tasksHealthy == 1' >&2; do sleep 0.2; done
		curl -sS $api/apps/lan | jq -c '.app.tasks[0].ports'
		curl -sS 10.229.0.1:31929`, "MEZZO_SCHEDULER="+c.StartJobs().Address, "no_proxy=*")
	if out != "[31929,31929]\n8080 31929 31929\n" {
		t.Errorf("got the ports %q", out)
	}
}

// Each task has its own address and host name, like a machine. So MPI needs no settings.
func TestMpirunAcrossAddresses(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("fabric", 232)
	c := cluster.Start(t, cluster.Site{Agents: 2, Isolators: s.isolator})
	out := c.Script(t, t.TempDir(), `run='mezzo mpirun -n 3 --per-agent 2 --network fabric --timeout 2m'
		mpicc.openmpi "$MEZZO/test/frameworks/testdata/ranks.c"
		$run --mpiexec mpiexec.openmpi --stdin -- ./a.out openmpi <<<42
		$run --mpiexec mpiexec.mpich -- sh -c 'echo mpich $PMI_SIZE'`)
	if strings.Count(out, "of 3: 42 openmpi") != 3 || strings.Count(out, "mpich 3") != 3 {
		t.Error(out)
	}
}
