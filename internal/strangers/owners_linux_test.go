package strangers

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// queuedWith returns a Queue that calls query instead of sock_diag.
func queuedWith(t *testing.T, room int, query func(ends) int) queued {
	t.Helper()
	q := newQueued(t, room)
	own, _ := q.Listener.(*queue)
	own.owners.close()
	own.owners = &owners{}
	own.owners.start(query, func() {})
	return q
}

// holdKernelMutex locks a mutex in the kernel until release is called, or the time is up. wait blocks on it, like a query on an older kernel.
// The mutex is that of a pipe, which splice holds while it waits for a socket.
func holdKernelMutex(t *testing.T, most time.Duration) (wait, release func()) {
	t.Helper()
	var pipe [2]int
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err := errors.Join(err, unix.Pipe2(pipe[:], unix.O_CLOEXEC)); err != nil {
		t.Fatal(err)
	}
	thread := make(chan int)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		var preempt, usual unix.Sigset_t
		preempt.Val[0] = 1 << (unix.SIGURG - 1)
		_ = unix.PthreadSigmask(unix.SIG_BLOCK, &preempt, &usual) // it would interrupt splice
		thread <- unix.Gettid()
		_, _ = unix.Splice(pair[0], nil, pipe[1], nil, 1, 0)
		_ = errors.Join(unix.PthreadSigmask(unix.SIG_SETMASK, &usual, nil), unix.Close(pair[0]), unix.Close(pipe[1]))
	}()
	release = sync.OnceFunc(func() { _ = unix.Close(pair[1]) })
	t.Cleanup(func() { release(); _ = unix.Close(pipe[0]) })
	path := fmt.Sprintf("/proc/self/task/%d/syscall", <-thread)
	for call := []byte{}; !strings.HasPrefix(string(call), fmt.Sprintf("%d ", unix.SYS_SPLICE)); runtime.Gosched() {
		if call, err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
	}
	time.AfterFunc(most, release)
	return func() { _, _ = unix.IoctlGetInt(pipe[0], unix.TIOCINQ) }, release
}

func TestBlockedQueryDoesNotBlockTheQueue(t *testing.T) {
	t.Parallel()
	const held = 20 * time.Second
	for _, room := range []int{0, mostWaiting} {
		began := time.Now()
		wait, _ := holdKernelMutex(t, held)
		q := queuedWith(t, room, func(ends) int { wait(); return 1234 })
		for range 3 {
			q.dial("127.0.0.1", -1)
			if got := Source(q.accept()); got != "unknown user" {
				t.Fatalf("Accept waited for the query, and got %q", got)
			}
		}
		if _ = q.Close(); time.Since(began) >= held {
			t.Error("Close waited for the query")
		}
	}
}

// A late answer must not be used for another connection.
func TestUsersAreKnownAgainAfterABlockedQuery(t *testing.T) {
	t.Parallel()
	wait, release := holdKernelMutex(t, 20*time.Second)
	q := queuedWith(t, mostWaiting, func(c ends) int { wait(); return int(c.client.Addr().As4()[3]) })
	q.dial("127.0.0.2", -1)
	got := Source(q.accept())
	release()
	for began := time.Now(); got == "unknown user" && time.Since(began) < 20*time.Second; time.Sleep(sampleEvery) {
		q.dial("127.0.0.3", -1)
		got = Source(q.accept())
	}
	if got != "user 3" {
		t.Errorf("got %q, want user 3", got)
	}
}

func TestShortWaitsForQueriesAddUp(t *testing.T) {
	t.Parallel()
	waits := make(chan func(), 1)
	q := queuedWith(t, mostWaiting, func(ends) int { (<-waits)(); return 1234 })
	for range 400 {
		q.dial("127.0.0.1", -1)
		wait, _ := holdKernelMutex(t, mostBlocked/2)
		if waits <- wait; Source(q.accept()) == "unknown user" {
			return
		}
	}
	t.Error("Accept waited for every query")
}

func TestSourcesOfLocalAndRemoteClients(t *testing.T) {
	t.Parallel()
	o := &owners{}
	o.start(func(c ends) int { return int(c.client.Port()) }, func() {})
	defer o.close()
	from := func(client string) ends {
		return ends{netip.MustParseAddrPort(client), netip.MustParseAddrPort("192.0.2.1:5050")}
	}
	got := o.sources(from("192.0.2.2:1"), from("192.0.2.1:2"), from("192.0.2.3:3"), from("127.0.0.1:4"))
	if want := []string{"192.0.2.2", "user 2", "192.0.2.3", "user 4"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// On a busy machine, a query's thread is runnable, or sleeps until Go lets it run.
func TestSlowQueryStillFindsTheUser(t *testing.T) {
	t.Parallel()
	q := queuedWith(t, mostWaiting, func(ends) int {
		for began := time.Now(); time.Since(began) < 5*mostBlocked; {
			runtime.Gosched()
		}
		return 1234
	})
	q.dial("127.0.0.1", -1)
	if got := Source(q.accept()); got != "user 1234" {
		t.Errorf("got %q, want user 1234", got)
	}
}
