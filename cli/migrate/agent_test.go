package migrate

import (
	"slices"
	"strings"
	"testing"
)

func TestHostnameAndGrace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ args, want, not string }{
		{"--ip=10.0.0.7 --no-hostname_lookup", `hostname = "10.0.0.7"`, "grace"},
		{"--ip=10.0.0.7 --advertise_ip=10.0.0.8 --hostname_lookup=false", `hostname = "10.0.0.8"`, "grace"},
		{"--ip=10.0.0.7 --no-hostname_lookup --hostname=a", `hostname = "a"`, "grace"},
		{"--ip=10.0.0.7 --hostname_lookup", "", "hostname"},
		{"--no-hostname_lookup", "", "hostname"},
		{"--docker_stop_timeout=1mins --executor_shutdown_grace_period=10secs", `executor_shutdown_grace_period = "1mins"`, "10secs"},
		{"--docker_stop_timeout=1mins", `kill_grace_period = "1mins"`, "5secs"},
		{"--docker_stop_timeout=90secs --executor_shutdown_grace_period=2mins", `kill_grace_period = "2mins"`, "90secs"},
		{"--containerizers=docker", `kill_grace_period = "5secs"`, "shutdown"},
		{"--docker_stop_timeout=0ns", "", "grace"},
	} {
		text := written(t, agentWith(t, nil, strings.Fields(c.args)...))
		if contains(t, text, c.want); strings.Contains(text, c.not) {
			t.Errorf("%s:\n%s", c.args, text)
		}
	}
}

func TestNewLimits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ args, want, not string }{
		{"--isolation=cgroups/cpu", "memory,processes,devices,other processes,downloads", "CPU time,files"},
		{"--isolation=cgroups/all,namespaces/pid,disk/du", "processes,files", "memory,devices,other processes,disk of Docker's tasks"},
		{"--containerizers=docker,mesos --isolation=disk/du", "memory,disk of Docker's tasks", "ports of Docker's tasks"},
		{"--launcher=posix", "downloads", "memory,processes,seccomp,folders"},
	} {
		report := agentWith(t, nil, strings.Fields(c.args)...).Report
		for _, name := range split(c.want+","+c.not, ",") {
			got := slices.ContainsFunc(report, func(i Item) bool { return i.Outcome == NewLimit && i.Flag == name })
			if got != slices.Contains(split(c.want, ","), name) {
				t.Errorf("%s: %q is reported: %v", c.args, name, got)
			}
		}
	}
}

func TestPortMapper(t *testing.T) {
	t.Parallel()
	files := map[string]string{"etc/nets/a.conf": `{"name": "a", "type": "mesos-cni-port-mapper"}`}
	args := []string{"--network_cni_config_dir=/etc/nets", "--network_cni_plugins_dir=/cni"}
	contains(t, agentWith(t, files, args...).Report.String(), "/etc/nets/a.conf: install the CNI plugin portmap in /cni")
	files["cni/portmap"] = ""
	contains(t, agentWith(t, files, args...).Report.String(), "/etc/nets/a.conf: works as it is")
}
