package kernel

import (
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// crowdedVariable says that a process is the one that TestFullProcessTable starts.
const crowdedVariable = "MEZZO_TEST_CROWDED"

// A daemon goes on when there are no more processes and threads to be had.
func TestFullProcessTable(t *testing.T) {
	t.Parallel()
	if os.Getenv(crowdedVariable) != "" {
		blockThreads(t)
		return
	}
	cmd := exec.Command("/proc/self/exe", "-test.run=^TestFullProcessTable$")
	cmd.Env = append(os.Environ(), crowdedVariable+"=1")
	const nobody = 65534 // root has no limit
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %.500s", err, out)
	}
}

// blockThreads blocks many threads in system calls while no more can be made.
func blockThreads(t *testing.T) {
	Reserve()
	if err := unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: 1, Max: 1}); err != nil {
		t.Fatal(err)
	}
	var blocked sync.WaitGroup
	for range spareThreads / 2 {
		blocked.Go(func() {
			if err := unix.Nanosleep(&unix.Timespec{Nsec: 200_000_000}, nil); err != nil {
				t.Error(err)
			}
		})
	}
	blocked.Wait()
}
