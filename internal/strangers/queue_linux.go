package strangers

import (
	"container/list"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
)

const (
	// mostWaiting matches the default length of the kernel's queue.
	mostWaiting = 4096
	// A full queue drops connections only if it has at least leastToDrop, and only those of a source with more than fewWaiting.
	// Anything less may be a legitimate burst, which can wait in the kernel.
	leastToDrop, fewWaiting = 2000, 32
	// intake is the most connections that Accept takes from the kernel at a time, so that it returns even if a flood never pauses.
	intake = 256
	// lookupSize is the most connections whose sources are looked up together. One at a time would slow down dropping a flood. A full
	// queue briefly has this many extra descriptors.
	lookupSize = 32
	// batch is how many connections Accept returns from long lines before it lets their goroutines run.
	batch = 8
	// recheck is how often Accept looks for connections while it holds back a source.
	recheck = 2 * time.Millisecond
)

// Queue returns a listener whose clients take turns by Source. room says how many file descriptors it may use at the moment. It never
// uses more than a quarter of the process's limit. Only one goroutine may call Accept. It works only for TCP on Linux, and returns
// other listeners as they are. It also limits the kernel's buffers for each connection.
//
// The kernel has one queue for all clients, and drops everybody's new connections while it's full. So Accept first moves them into
// a line for each source. They wait there as bare descriptors, which take less work to accept and close than a client needs to open them.
func Queue(l net.Listener, room func() int) net.Listener {
	return newQueue(l, room, leastToDrop, false)
}

// PeerQueue is Queue for a port whose few clients never come in bursts. So it drops a flood's connections even if it has little room.
func PeerQueue(l net.Listener, room func() int) net.Listener { return newQueue(l, room, 0, false) }

// ProxyQueue is Queue for a port that passes on large transfers. It lets the kernel's buffers grow, because small ones would slow those
// down. Strangers must not be able to send or receive much there.
func ProxyQueue(l net.Listener, room func() int) net.Listener {
	return newQueue(l, room, leastToDrop, true)
}

func newQueue(l net.Listener, room func() int, burst int, bulk bool) net.Listener {
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return l
	}
	socket, err := tcp.SyscallConn()
	var files syscall.Rlimit
	if err != nil || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return l
	}
	most := int(min(files.Cur/4, mostWaiting)) //nolint:gosec // it's small
	return &queue{
		Listener: l, socket: socket, room: room, most: most, burst: burst, bulk: bulk,
		crowds: &crowds{waiting: map[string]int{}}, owners: newOwners(), lines: map[string]*line{}, longest: &line{},
	}
}

type queue struct {
	net.Listener

	socket syscall.RawConn
	room   func() int
	most   int  // an upper limit, regardless of room
	burst  int  // see leastToDrop
	bulk   bool // see ProxyQueue
	rushed int  // connections returned from long lines since Accept last yielded
	fast   fastLanes
	crowds *crowds

	mu      sync.Mutex
	owners  *owners
	lines   map[string]*line // by source, while it has connections
	turns   list.List        // of lines
	longest *line            // updated only when a line grows
	waiting int
}

// line has the descriptors of a source's connections, oldest first.
type line struct {
	source string
	fds    []int
}

// Accept implements net.Listener.
func (q *queue) Accept() (net.Conn, error) {
	for {
		if q.rushed >= batch {
			q.rushed = 0
			runtime.Gosched() // otherwise, a flood would just move to Go's queue of goroutines
		}
		conn, empty := q.next()
		if conn != nil {
			return conn, nil
		}
		if !empty {
			continue
		}
		if q.holdsBack() {
			time.Sleep(recheck)
			continue
		}
		return q.await()
	}
}

// holdsBack reports whether the listener is open, and has or may get connections that must stay in their line. await would return those.
func (q *queue) holdsBack() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	limit := q.crowds.limit.Load()
	return (q.waiting > 0 || q.crowds.anyLarge() || limit != nil && limit.crowded()) && q.socket.Control(func(uintptr) {}) == nil
}

// await waits for a connection while the lines are empty.
func (q *queue) await() (net.Conn, error) {
	conn, err := q.Listener.Accept()
	if err != nil {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.wrap(conn, q.owners.sources(ends{addrPort(conn.RemoteAddr()), addrPort(conn.LocalAddr())})[0]), nil
}

// next returns the connection whose turn it is. If there is none, empty says whether the kernel had none either.
func (q *queue) next() (_ net.Conn, empty bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := 0
	_ = q.socket.Control(func(fd uintptr) { taken = q.fill(int(fd)) }) //nolint:gosec // a descriptor; await reports errors
	for turn := q.front(); turn != nil; turn = q.front() {
		own, _ := turn.Value.(*line)
		fd := own.fds[0]
		own.fds, q.waiting = own.fds[1:], q.waiting-1
		if q.turns.MoveToBack(turn); len(own.fds) == 0 {
			q.turns.Remove(turn)
			delete(q.lines, own.source)
		}
		if conn := open(fd); conn != nil {
			if len(own.fds) > fewWaiting {
				q.rushed++
			}
			return q.wrap(conn, own.source), false
		}
	}
	return nil, taken == 0
}

// front returns the first line that isn't held back, or nil. Only a Budget.Crowd holds back a line if that leaves other clients in the
// kernel's queue.
func (q *queue) front() *list.Element {
	for turn := q.turns.Front(); turn != nil && q.waiting > 0; turn = turn.Next() {
		own, _ := turn.Value.(*line)
		if q.crowds.limit.Load().holdsBack(own.source) {
			continue
		}
		if !q.crowds.isLarge(own.source) || q.isStuck(min(q.room(), q.most)) {
			return turn
		}
	}
	return nil
}

// isStuck reports whether the queue is full, and may not drop a connection either.
func (q *queue) isStuck(room int) bool {
	return q.waiting >= room && (q.waiting < q.burst || len(q.longest.fds) <= fewWaiting)
}

// fill moves connections from the kernel into the lines, and returns how many it took.
func (q *queue) fill(listener int) (taken int) {
	for room := min(q.room(), q.most); taken < intake && !q.isStuck(room); {
		full, want := q.waiting >= room, room-q.waiting
		if full {
			want = len(q.longest.fds) - fewWaiting // as many as it may drop
		}
		want = min(want, lookupSize, intake-taken)
		fds, conns, got := acceptUpTo(listener, want)
		for i, source := range q.owners.sources(conns...) {
			if q.push(source, fds[i]); full {
				q.dropLast(q.longest)
			}
		}
		if taken += got; got < want {
			break
		}
	}
	return taken
}

// acceptUpTo takes up to n connections from the kernel, and returns those that haven't been reset.
func acceptUpTo(listener, n int) (fds []int, conns []ends, taken int) {
	for ; taken < n; taken++ {
		fd, _, err := syscall.Accept4(listener, syscall.SOCK_CLOEXEC)
		if err != nil {
			break
		}
		if between, connected := endsOf(fd); connected {
			fds, conns = append(fds, fd), append(conns, between)
		} else {
			_ = syscall.Close(fd)
		}
	}
	return fds, conns, taken
}

func (q *queue) push(source string, fd int) {
	own := q.lines[source]
	if own == nil {
		own = &line{source: source}
		q.lines[source] = own
		q.turns.PushBack(own)
	}
	q.waiting++
	if own.fds = append(own.fds, fd); len(own.fds) > len(q.longest.fds) {
		q.longest = own
	}
}

// dropLast resets the newest connection of a line, so that the kernel keeps no state for it.
func (q *queue) dropLast(of *line) {
	last := len(of.fds) - 1
	_ = syscall.SetsockoptLinger(of.fds[last], syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	_ = syscall.Close(of.fds[last])
	of.fds, q.waiting = of.fds[:last], q.waiting-1
}

// Close implements net.Listener. Like the kernel, it resets the waiting connections.
func (q *queue) Close() error {
	err := q.Listener.Close()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, own := range q.lines {
		for len(own.fds) > 0 {
			q.dropLast(own)
		}
	}
	q.owners.close()
	return err
}

// open turns a descriptor into a connection. If the client has reset it, open closes it and returns nil.
func open(fd int) net.Conn {
	if _, err := syscall.Getpeername(fd); err != nil {
		_ = syscall.Close(fd)
		return nil
	}
	file := os.NewFile(uintptr(fd), "") //nolint:gosec // a descriptor
	defer file.Close()                  //nolint:errcheck // the connection has a copy
	conn, err := net.FileConn(file)
	if err != nil {
		return nil
	}
	if conn.RemoteAddr() == nil { // it was reset just now
		_ = conn.Close()
		return nil
	}
	return conn
}
