//go:build unix

package main

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/drain"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/rotate"
)

// logs copies output from pipes to the sandbox files, on one thread. It serves this container and the nested ones that share its
// mezzo-init. Commands never get the files directly, because opening /dev/stdout would reopen a file and truncate or overwrite it.
var logs copier

type copier struct {
	once    sync.Once
	started atomic.Bool
	wake    int         // a pipe that gets a byte for each function in work
	work    chan func() // functions to run on the copier's thread

	// Only the copier's thread uses these.
	all    []*logFile
	buffer []byte
}

// logFile is a file in a sandbox, and the pipe that leads to it.
type logFile struct {
	rotate.Writer
	pipe   int
	closed bool // nobody can write to the pipe any more
}

// pipeMaker returns a pipe for file descriptor 1 or 2.
type pipeMaker func(stream int) (r, w int, err error)

func anonymousPipe(int) (r, w int, err error) { return newPipe() }

// divert replaces the descriptors of a sandbox's stdout and stderr files with pipes, and starts copying from the pipes
// to the files. Keep the sandbox's descriptor open until s.release has returned.
func (s *streams) divert(limit initproto.Rotation, sandbox int, files [2]int, pipe pipeMaker) error {
	for i, name := range [...]string{"stdout", "stderr"} {
		r, w, err := pipe(i + 1)
		if err != nil {
			return err
		}
		l := &logFile{Writer: newRotator(limit, name, sandbox), pipe: r}
		if l.File, err = unix.FcntlInt(uintptr(files[i]), unix.F_DUPFD_CLOEXEC, 0); err == nil {
			err = errors.Join(unix.SetNonblock(r, true), unix.Dup2(w, files[i]))
		}
		unix.CloseOnExec(files[i])
		if closeAll(w); err != nil {
			closeAll(r, l.File)
			return err
		}
		s.logs = append(s.logs, l)
	}
	return logs.add(s.logs)
}

// release writes a nested container's remaining output to its log files, and closes them.
func (s *streams) release() {
	logs.do(func() {
		for _, l := range s.logs {
			logs.copyRest(l)
		}
		logs.all = slices.DeleteFunc(logs.all, func(l *logFile) bool { return slices.Contains(s.logs, l) })
	})
	for _, l := range s.logs {
		closeAll(l.pipe, l.File)
		l.CloseTimes()
	}
}

func (c *copier) add(files []*logFile) (err error) {
	c.once.Do(func() {
		var woken int
		if woken, c.wake, err = newPipe(); err == nil {
			c.work, c.buffer = make(chan func()), make([]byte, 64<<10)
			c.started.Store(true)
			go c.run(woken, files[0].Sandbox)
		}
	})
	if !c.started.Load() {
		return errors.Join(errors.New("copy the output"), err)
	}
	c.do(func() {
		for _, l := range files {
			l.Begin()
		}
		c.all = append(c.all, files...)
	})
	return nil
}

// flush waits until everything written to the pipes so far is in the files.
func (c *copier) flush() {
	c.do(func() {
		for _, l := range c.all {
			c.copyRest(l)
		}
	})
}

// do calls f on the copier's thread, and waits for f to return. It does nothing if the copier hasn't started.
func (c *copier) do(f func()) {
	if !c.started.Load() {
		return
	}
	done := make(chan struct{})
	_, _ = descriptor(c.wake).Write([]byte{0}) // this can't fail, because the pipe's read end stays open
	c.work <- func() { f(); close(done) }
	<-done
}

// run copies output until mezzo-init exits. The owned argument is a file descriptor, and run's thread accesses files as
// that file's owner. The loop allocates nothing, because the garbage collector is off.
func (c *copier) run(woken, owned int) {
	runtime.LockOSThread()
	chargeContainer()
	_ = actAsOwner(owned) // this must happen before mezzo-init drops its privileges
	obeyQuotas()
	var polled []unix.PollFd
	for {
		polled = polled[:0]
		for _, l := range c.all {
			polled = append(polled, unix.PollFd{Fd: int32(l.pipe), Events: unix.POLLIN}) //nolint:gosec // a descriptor
			if l.closed {
				polled[len(polled)-1].Fd = -1
			}
		}
		polled = append(polled, unix.PollFd{Fd: int32(woken), Events: unix.POLLIN}) //nolint:gosec // a descriptor
		awaitAny(polled)
		for i, l := range c.all {
			if polled[i].Revents != 0 {
				c.copySome(l)
			}
		}
		if polled[len(c.all)].Revents != 0 {
			if n, _ := unix.Read(woken, c.buffer[:1]); n == 1 {
				(<-c.work)()
			}
		}
	}
}

// copySome copies at most one buffer, and returns the byte count. It ignores write errors, so that a full disk doesn't stop the command.
func (c *copier) copySome(l *logFile) int {
	n, err := unix.Read(l.pipe, c.buffer)
	if l.closed = n == 0; err != nil || l.closed {
		return 0
	}
	_, _ = l.Write(c.buffer[:n])
	return n
}

// copyRest drains a pipe. It doesn't wait for EOF, because other containers may have been given the pipe.
func (c *copier) copyRest(l *logFile) {
	for copied, n := 0, 1; n > 0 && copied < drain.Capacity; copied += n {
		n = c.copySome(l)
	}
}
