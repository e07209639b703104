package kernel

import "os"

// CalmMonitor lets Go's monitoring thread sleep longer. That thread wakes up every 20 microseconds while the program makes system
// calls, which takes a tenth of the CPU time of a program that launches containers. In return, goroutines may wait a millisecond
// for another one's blocking call. Threads that the monitor starts inherit its timer slack, and mezzo-init resets that for tasks.
// It does nothing outside of Linux, or without CAP_SYS_NICE.
func CalmMonitor() {
	threads, err := os.Open("/proc/self/task")
	if err != nil {
		return
	}
	defer threads.Close() //nolint:errcheck // only read
	// The kernel lists the oldest threads first, and the monitor is the first one that Go starts.
	if ids, _ := threads.Readdirnames(2); len(ids) == 2 {
		_ = os.WriteFile("/proc/"+ids[1]+"/timerslack_ns", []byte("500000"), 0)
	}
}
