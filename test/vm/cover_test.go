//go:build linux && cgroups2

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// When a container ends, the kernel detaches its mounts. On this kernel, another container that still has one of its folders open can then see
// what the mounts covered.
func TestV2ClusterHidesSandboxes(t *testing.T) {
	a, f := start(t, "")
	if err := os.Chmod(filepath.Dir(t.TempDir()), 0o755); err != nil { // in a real cluster, tasks can enter the work folder
		t.Fatal(err)
	}
	nobody := cluster.User("nobody")
	f.Run(cluster.Shell("victim", "echo the secret; exec sleep 1000", nobody), cluster.Shell("thief", `
		while [ -z "$found" ]; do
			for p in /proc/[0-9]*; do read name <$p/comm; [ "$name" = tail ] && found=$p; done; sleep 0.1
		done
		exec 3<$found/root`+a.WorkDir()+`; kill ${found#/proc/}; exec sleep 1000`, nobody))
	api, thief := cluster.AgentAPI{T: t, Address: a.Address}, f.ContainerOf("thief")
	api.Must(cluster.ContainerCall("LAUNCH_CONTAINER", thief+".helper", cluster.Running("exec tail -f /dev/null")), 200, "")
	api.Must(cluster.ContainerCall("WAIT_CONTAINER", thief+".helper"), 200, "")
	api.Must(cluster.ContainerCall("LAUNCH_NESTED_CONTAINER_SESSION", thief+".look", cluster.Running(`for d in /proc/[0-9]*/fd/3; do
		echo $d/* $d/slaves/*/frameworks/*/executors/*; cat $d/slaves/*/frameworks/*/executors/victim/runs/*/stdout; done >found`)), 200, "")
	if got := f.SandboxFile(a, "thief", "found"); !strings.Contains(got, "agent.db") || strings.Contains(got, "victim") || strings.Contains(got, "secret") {
		t.Errorf("want the work folder, and nothing of the other task; got %q", got)
	}
}
