package launcher

import (
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Otherwise, ensureEnd would keep reading the process table for every container that was ever killed.
func TestClosedProcessCountsAsEnded(t *testing.T) {
	t.Parallel()
	start, err := startTime(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	p, err := findProcess(os.Getpid(), start, "")
	if err != nil || p == nil {
		t.Fatalf("find this process: got %v, %v", p, err)
	}
	if p.close(); !p.ended() {
		t.Error("a closed process still counts as running")
	}
}

// One task can keep hundreds of killed containers from ending, and nobody is charged for the sweeps.
func TestSweepsBecomeRare(t *testing.T) {
	t.Parallel()
	stuck := exec.Command("sleep", "1000")
	if err := stuck.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = stuck.Process.Kill(), stuck.Wait() }()
	p, err := openProcess(stuck.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	synctest.Test(t, func(t *testing.T) {
		var sweeps atomic.Int32
		p.sweep(func() { sweeps.Add(1) })
		time.Sleep(10 * time.Minute)
		if n := sweeps.Load(); n < 3 || n > 10 {
			t.Errorf("got %d sweeps in ten minutes, want 3 to 10", n)
		}
	})
}
