//go:build linux

package hostile

import (
	"fmt"
	"os"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task can reach mezzo-init's executable by running /proc/self/exe. While the task has the file open for writing, no container can start.
func TestInitIsReadOnly(t *testing.T) {
	c := start(t, cluster.Site{})
	info, err := os.Stat(fmt.Sprintf("/proc/%d/exe", newBystander(t, c).status.GetContainerStatus().GetExecutorPid()))
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode()&0o222 != 0 {
		t.Errorf("mezzo-init has the mode %v", info.Mode())
	}
}
