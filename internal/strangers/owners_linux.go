package strangers

import (
	"bytes"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// sampleEvery is the average time between checks for a blocked query.
	sampleEvery = 10 * time.Millisecond
	// Accept waits for blocked queries at most 1/blockedShare of the time, and about mostBlocked without a break. A timeout for each
	// query wouldn't be enough, because many short waits add up.
	blockedShare, mostBlocked = 10, 100 * time.Millisecond

	unknownUser = -1
)

// owners asks the kernel which user a local client runs as; see sock_diag(7). It isn't safe for concurrent use.
//
// Older kernels, such as Linux 6.1, answer one query at a time, and any user can stall a query for seconds. Nothing interrupts that wait, so
// another goroutine makes the queries.
type owners struct {
	self      int
	addresses ownAddresses
	queries   chan []ends // nil if sock_diag is unavailable
	answers   chan []int
	thread    atomic.Int64 // the ID of the thread that is making a query, or 0

	sample    *time.Timer
	abandoned bool      // the next answer is for earlier connections
	repaid    time.Time // when the waits so far will be within blockedShare
}

func newOwners() *owners {
	o := &owners{self: os.Geteuid()}
	o.addresses.read()
	if fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG); err == nil {
		o.start(func(c ends) int { return queryUser(fd, c) }, func() { _ = unix.Close(fd) })
	}
	return o
}

// start starts the goroutine that calls query. It calls cleanup when it ends.
func (o *owners) start(query func(ends) int, cleanup func()) {
	queries := make(chan []ends, 1)
	o.queries, o.answers, o.sample = queries, make(chan []int, 1), time.NewTimer(sampleEvery)
	go func() {
		defer cleanup()
		for conns := range queries {
			uids := make([]int, len(conns))
			runtime.LockOSThread() // only for the queries, because waking a locked goroutine is slow
			o.thread.Store(int64(unix.Gettid()))
			for i, c := range conns {
				uids[i] = query(c)
			}
			o.thread.Store(0)
			runtime.UnlockOSThread()
			o.answers <- uids
		}
	}()
}

// close doesn't wait for a blocked query.
func (o *owners) close() {
	if o.queries != nil {
		close(o.queries)
		o.queries = nil
	}
}

// users returns the owner of each client's socket, or unknownUser if the client has closed it. It returns nil if the kernel doesn't answer.
func (o *owners) users(conns []ends) []int {
	if o.abandoned && len(o.answers) > 0 {
		<-o.answers
		o.abandoned = false
	}
	if len(conns) == 0 || o.queries == nil || o.abandoned || o.waitedEnough() {
		return nil
	}
	for o.queries <- conns; !o.abandoned; o.abandoned = o.waitedEnough() {
		select {
		case uids := <-o.answers:
			return uids
		case <-o.sample.C:
			o.takeSample()
		}
	}
	return nil
}

func (o *owners) waitedEnough() bool { return time.Until(o.repaid) > blockedShare*mostBlocked }

// takeSample counts the wait for a query if it's blocked. Waiting for a CPU doesn't count, or a flood could make all local users share its line.
func (o *owners) takeSample() {
	if thread := o.thread.Load(); thread != 0 && isBlocked(thread) {
		o.repaid = time.Now().Add(max(time.Until(o.repaid), 0) + blockedShare*sampleEvery)
	}
	o.sample.Reset(rand.N(2 * sampleEvery)) //nolint:gosec // random, so that nobody can block queries only between samples
}

// isBlocked reports whether a thread of this process is in an uninterruptible sleep. If it can't tell, it assumes so.
func isBlocked(thread int64) bool {
	status, err := os.ReadFile("/proc/self/task/" + strconv.FormatInt(thread, 10) + "/status")
	return err != nil || bytes.Contains(status, []byte("\nState:\tD"))
}
