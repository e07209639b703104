//go:build linux

package cgroups

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// eventPoll watches any number of cgroup files with a single goroutine. The kernel marks a changed file as having
// priority data until it's read.
type eventPoll struct {
	epoll *os.File

	mu      sync.Mutex
	watched map[int32]*watched
}

type watched struct {
	file    *os.File
	signals chan struct{}
}

func newEventPoll() (*eventPoll, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll instance: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	p := &eventPoll{epoll: os.NewFile(uintptr(fd), "epoll"), watched: map[int32]*watched{}}
	raw, err := p.epoll.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, p.epoll.Close())
	}
	go func() { _ = raw.Read(func(fd uintptr) bool { p.collect(int(fd)); return false }) }()
	return p, nil
}

// watch returns a channel that gets a value after each change of the file, until stop is called.
func (p *eventPoll) watch(name string) (<-chan struct{}, func(), error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, nil, err
	}
	w := &watched{file: file, signals: make(chan struct{}, 1)}
	fd := int32(file.Fd()) //nolint:gosec // descriptors fit
	w.drain()
	p.mu.Lock()
	p.watched[fd] = w
	p.mu.Unlock()
	if err := p.control(unix.EPOLL_CTL_ADD, fd); err != nil {
		p.forget(fd, w)
		return nil, nil, fmt.Errorf("watch %s: %w", name, err)
	}
	return w.signals, func() { p.forget(fd, w) }, nil
}

func (p *eventPoll) control(operation int, fd int32) error {
	raw, err := p.epoll.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(epoll uintptr) {
		result = unix.EpollCtl(int(epoll), operation, int(fd), &unix.EpollEvent{Events: unix.EPOLLPRI, Fd: fd})
	})
	return errors.Join(err, result)
}

// forget stops watching a file. It may be called twice, even if another file has the descriptor by then.
func (p *eventPoll) forget(fd int32, w *watched) {
	p.mu.Lock()
	ok := p.watched[fd] == w
	if ok {
		delete(p.watched, fd)
	}
	p.mu.Unlock()
	if !ok {
		return
	}
	_ = p.control(unix.EPOLL_CTL_DEL, fd) // Close would do it, too
	_ = w.file.Close()
}

// collect handles all pending events.
func (p *eventPoll) collect(epoll int) {
	var events [32]unix.EpollEvent
	for {
		n, err := unix.EpollWait(epoll, events[:], 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n <= 0 {
			return
		}
		for _, e := range events[:n] {
			p.mu.Lock()
			w := p.watched[e.Fd]
			p.mu.Unlock()
			if w == nil {
				continue
			}
			if !w.drain() { // the cgroup was removed
				p.forget(e.Fd, w)
			}
			select {
			case w.signals <- struct{}{}:
			default:
			}
		}
	}
}

// drain reads the file, which clears its mark, and reports whether that worked.
func (w *watched) drain() bool {
	var b [512]byte
	_, err := w.file.ReadAt(b[:], 0)
	return err == nil || errors.Is(err, io.EOF)
}
