//go:build linux

package e2e

import (
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// allSame fails unless every process is still there.
func allSame(t *testing.T, processes []leak.Process) {
	t.Helper()
	for _, p := range processes {
		if !p.Same() {
			t.Errorf("process %s is gone", p)
		}
	}
}

// cgroupsOf are the folders of a container's cgroups, those that are there.
func cgroupsOf(a *cluster.Agent, s *mesos.TaskStatus) []string {
	return a.Cgroups(s.GetContainerStatus().GetContainerId().GetValue())
}

// number reads a file that holds one.
func number(t *testing.T, path string) int64 {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	if err != nil {
		t.Fatal(fmt.Errorf("%s: %w", path, err))
	}
	return n
}

// checkNamespaces compares a container's namespaces with this process's.
func checkNamespaces(t *testing.T, pid int) {
	t.Helper()
	for kind, own := range map[string]bool{"pid": true, "mnt": true, "ipc": true, "uts": true, "net": false, "user": false} {
		theirs, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
		if err != nil {
			t.Fatal(err)
		}
		ours, err := os.Readlink("/proc/self/ns/" + kind)
		if err != nil {
			t.Fatal(err)
		}
		if (theirs != ours) != own {
			t.Errorf("%s namespace: the container's is %s, the machine's %s", kind, theirs, ours)
		}
	}
}

// has tells whether a file is in a task's sandbox, by way of the agent.
func has(f *cluster.Framework, a *cluster.Agent, task, file string) error {
	return cluster.GetJSON(a.Address, "/files/read?offset=-1&path="+url.QueryEscape(f.SandboxPath(task, file)), nil)
}
