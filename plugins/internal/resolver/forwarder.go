//go:build linux

package resolver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// forwarderName is a forwarder process's os.Args[0]. os.Args[1] is Service.Folder, and os.Args[2] is its mastersFile.
	forwarderName = "mezzo-dns"
	// maxQueries limits a principal's open queries, and maxConnections limits a container's TCP connections. They keep
	// one principal from using up the forwarder's file descriptors.
	maxQueries, maxConnections = 2048, 16
)

// Main checks whether the process was started as a forwarder or as the jobproto.MoveResolvers command. If so, Main does
// that work and exits. Call it first in main.
func Main() {
	if len(os.Args) > 1 && os.Args[1] == jobproto.MoveResolvers {
		runMove(os.Args[2:])
	}
	if len(os.Args) != 3 || os.Args[0] != forwarderName {
		return
	}
	_ = os.WriteFile("/proc/self/comm", []byte(forwarderName), 0) // this only sets the name that ps shows
	kernel.CalmMonitor()
	f := &forwarder{folder: os.Args[1], mastersFile: os.Args[2], served: map[string]*container{}, queries: map[string]*semaphore.Weighted{}}
	ctx, stop := context.WithCancel(context.Background())
	f.running.Go(func() { f.adopt(ctx) })
	go f.keepMounts()
	var id string
	for requests := json.NewDecoder(os.Stdin); requests.Decode(&id) == nil; {
		problem := ""
		if err := f.serve(id); err != nil && !errors.Is(err, errTaken) {
			problem = err.Error()
		}
		_ = json.NewEncoder(os.Stdin).Encode(problem) // stdin is a socket; if this write fails, so does the next read
	}
	stop()
	f.running.Wait()
	os.Exit(0)
}

type forwarder struct {
	folder      string
	mastersFile string
	running     sync.WaitGroup
	watches     watches

	mu      sync.Mutex
	served  map[string]*container          // by ID
	queries map[string]*semaphore.Weighted // by principal
}

var errTaken = errors.New("another forwarder serves the container")

// adopt takes over the containers of an earlier forwarder as soon as that forwarder dies.
func (f *forwarder) adopt(ctx context.Context) {
	all, _ := os.ReadDir(f.folder)
	for len(all) > 0 {
		var left []os.DirEntry
		for _, folder := range all {
			if err := f.serve(folder.Name()); err != nil && !errors.Is(err, os.ErrNotExist) {
				left = append(left, folder)
			}
		}
		all = left
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// serve answers a container's queries in the background, until the container ends.
func (f *forwarder) serve(id string) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.served[id] != nil {
		return nil
	}
	c := &container{folder: filepath.Join(f.folder, id), mastersFile: f.mastersFile}
	if err := c.open(); err != nil || c.process == nil {
		c.close()
		return err
	}
	if f.queries[c.Principal] == nil {
		f.queries[c.Principal] = semaphore.NewWeighted(maxQueries)
	}
	f.openBook(c)
	f.served[id], c.queries = c, f.queries[c.Principal]
	c.sockets.serve(c)
	f.running.Go(func() {
		_ = c.process.Wait(context.Background()) // fails only for an invalid descriptor
		f.mu.Lock()
		delete(f.served, id)
		f.mu.Unlock()
		if c.book != nil {
			c.book.remove(c) // outside the lock, because remove waits for the kernel and must not delay launches
		}
		c.close()
	})
	return nil
}

type container struct {
	Record

	folder      string
	mastersFile string
	lock        *os.File
	process     *proc.Process // nil if the container has ended
	network     *os.File      // nil if the container uses the machine's network
	book        *addressBook  // nil if the container uses the machine's network
	sockets     sockets
	queries     *semaphore.Weighted
	seen        [2]unix.Timespec // the ctimes of the machine's resolv.conf and nsswitch.conf when keepMounts last checked them
	stale       staleReplies
	local       localSubnets
}

// open locks the container's folder, starts listening, and points the container's resolv.conf at the listening address.
func (c *container) open() (err error) {
	if c.lock, err = os.Open(c.folder); err != nil {
		return err
	}
	if syscall.Flock(int(c.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return errTaken
	}
	if err := jsonfile.Read(filepath.Join(c.folder, recordName), &c.Record); err != nil {
		return err
	}
	c.network, err = openNetwork(c.Network)
	var notFound error
	// The network's path may contain the pid, and pids can be reused. So call openNetwork first: if the original process is still
	// running afterward, the path didn't lead to another process's network.
	if c.process, notFound = proc.Find(c.Pid, c.Start, ""); c.process == nil {
		return notFound
	}
	if err != nil {
		return err
	}
	if c.Address.IsValid() {
		err = c.sockets.listen(c.network, c.Address)
	} else {
		err = c.choose()
	}
	if err != nil {
		return err
	}
	return c.writeResolvConf()
}

// choose listens on a random loopback address. It's random because containers on the machine's network each need a
// different address, even if they belong to different agents.
func (c *container) choose() (err error) {
	for range 3 {
		c.Address = randomAddress()
		if err = c.sockets.listen(c.network, c.Address); err == nil {
			return c.save(c.folder)
		}
	}
	return err
}

func randomAddress() netip.Addr {
	n := rand.Uint32() //nolint:gosec // it's no secret
	return netip.AddrFrom4([4]byte{127, 128 + byte(n%127), byte(n >> 8), byte(n >> 16)})
}

var nameserverLine = regexp.MustCompile(`(?m)^nameserver\b.*\n?`)

// writeResolvConf replaces the name servers in the container's resolv.conf. It writes in place, because the file is mounted.
func (c *container) writeResolvConf() error {
	file := filepath.Join(c.folder, filepath.Base(resolvConf))
	old, err := os.ReadFile(file)
	text := fmt.Sprintf("nameserver %s\n%s", c.Address, nameserverLine.ReplaceAll(old, nil))
	if err != nil || text == string(old) {
		return err
	}
	out, err := os.OpenFile(file, os.O_WRONLY, 0) // with O_TRUNC, ext4 would write the file to the disk right away
	if err != nil {
		return err
	}
	_, err = out.WriteString(text)
	return errors.Join(err, out.Truncate(int64(len(text))), out.Close())
}

func (c *container) close() {
	c.sockets.close()
	if c.process != nil {
		c.process.Close()
	}
	_, _ = c.network.Close(), c.lock.Close() // Close is safe to call on a nil file
}
