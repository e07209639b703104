package kernel

import (
	"bytes"
	"os"
	"strconv"
)

// maxThreads is how many threads ProcFolder examines. Threads that have exited stay in the list only while they're traced, except for the first.
const maxThreads = 8

// ProcFolder returns the folder of one of a process's running threads, or /proc/PID if it finds none.
//
// /proc/PID describes the first thread. After that has exited, it shows no descriptors, memory or version 1 cgroups, although the
// other threads can still use them.
func ProcFolder(pid int) string {
	process := "/proc/" + strconv.Itoa(pid)
	if running(process) {
		return process
	}
	threads, err := os.Open(process + "/task")
	if err != nil {
		return process
	}
	defer threads.Close()                        //nolint:errcheck // only read
	names, _ := threads.Readdirnames(maxThreads) // the process may have ended
	for _, name := range names {
		if thread := process + "/task/" + name; running(thread) {
			return thread
		}
	}
	return process
}

// running reports whether a thread still has its table of descriptors. It reads status, because on some kernels a task can block reads of stat.
func running(folder string) bool {
	status, err := os.ReadFile(folder + "/status")
	return err == nil && !bytes.Contains(status, []byte("\nFDSize:\t0\n")) // the kernel escapes line breaks in the name
}
