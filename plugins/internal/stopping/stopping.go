//go:build unix

// Package stopping sends the stop signal exactly once to each process in a container, and waits for them to exit. The
// container's first process uses this package, so the package imports only a small part of the standard library.
//
// A server stops its workers in its own order, so a process normally isn't signaled until its parent is gone. Shells don't forward
// signals, so a shell's children are signaled along with the shell. Without /proc, only the command's process group is signaled.
package stopping

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Stop tracks the graceful shutdown of one container. It's not safe for concurrent use.
type Stop struct {
	signal  syscall.Signal
	group   int          // the process group that got the signal as a whole, or 0
	reached map[int]bool // the other processes that got the signal
}

// New returns a Stop that will send the given signal.
func New(signal syscall.Signal) *Stop { return &Stop{signal: signal, reached: map[int]bool{}} }

// Signal sends the signal to the command, and to processes whose parents won't pass it on. The orphans argument lists
// the container's processes that have lost their parents.
//
// If the container has an image and the command handles the signal, the command must stop the other processes itself,
// as under Docker. Without an image, the command's whole process group gets the signal, as under Mesos.
func (s *Stop) Signal(command int, image bool, orphans []int) {
	switch {
	case image && hasSignal(command, handled, s.signal):
		orphans = nil
	case !image || !isShell(command):
		s.group = command
	}
	s.pass(append([]int{command}, orphans...), true)
}

// SignalGroup sends the signal to the command's process group, and to nobody else.
func (s *Stop) SignalGroup(command int) {
	s.group = command
	s.pass(nil, true)
}

// Await signals orphans as they appear, until the container is empty or the killed channel is closed. Call it after the
// command has ended. The look function returns the current orphans, and whether any process is left.
func (s *Stop) Await(look func() (orphans []int, left bool), killed <-chan struct{}) {
	const longest, collectEvery = 100 * time.Millisecond, 16
	for n, pause := 1, time.Millisecond; ; n, pause = n+1, min(2*pause, longest) {
		orphans, left := look()
		if !left {
			return
		}
		s.pass(orphans, false)
		select {
		case <-killed:
			return
		case <-time.After(pause): // poll, because the kernel doesn't notify a process when it adopts an orphan
		}
		if n%collectEvery == 0 {
			runtime.GC() // mezzo-init runs with the GC off
		}
	}
}

// pass signals the processes, and also the process group if withGroup is set. It lists all targets before it signals
// any, so that processes started by a shell's trap don't get the signal.
func (s *Stop) pass(processes []int, withGroup bool) {
	due := s.collect(nil, processes)
	if withGroup && s.group != 0 {
		due = slices.Insert(due, 0, -s.group)
	}
	for _, pid := range due {
		_ = syscall.Kill(pid, s.signal) // it may have ended
	}
}

// collect finds the processes that still need the signal, and appends them to its first argument. For a shell, it also
// appends the children that the shell is waiting for.
func (s *Stop) collect(due, processes []int) []int {
	for _, pid := range processes {
		if s.reached[pid] {
			continue
		}
		s.reached[pid] = true
		if group, err := syscall.Getpgid(pid); err == nil && (s.group == 0 || group != s.group) {
			due = append(due, pid)
		}
		if isShell(pid) {
			children := Children(pid)
			// If the shell has a trap, let the trap stop background jobs. Signal the foreground command, because the trap waits for it to end.
			if hasSignal(pid, handled, s.signal) {
				children = slices.DeleteFunc(children, inBackground)
			}
			due = s.collect(due, children)
		}
	}
	return due
}

// Children returns the children of all threads of a process.
func Children(pid int) (children []int) {
	folder := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, _ := os.ReadDir(folder) // it may have ended
	for _, t := range threads {
		for number := range strings.FieldsSeq(read(folder + t.Name() + "/children")) {
			if child, err := strconv.Atoi(number); err == nil && child > 1 {
				children = append(children, child)
			}
		}
	}
	return children
}

func isShell(pid int) bool { return IsShell(read("/proc/" + strconv.Itoa(pid) + "/cmdline")) }

// IsShell reports whether a /proc/PID/cmdline belongs to a shell. Shell scripts match too, because their argv[0] is the interpreter.
func IsShell(cmdline string) bool {
	program, _, _ := strings.Cut(cmdline, "\x00")
	switch strings.TrimPrefix(program[strings.LastIndexByte(program, '/')+1:], "-") {
	case "sh", "ash", "bash", "dash", "ksh", "mksh", "zsh":
		return true
	}
	return false
}

// inBackground reports whether a shell started a process with &. It checks whether the process ignores SIGINT, because
// shells start background jobs that way. It misses a process that has since installed its own SIGINT handler.
func inBackground(pid int) bool { return hasSignal(pid, ignored, syscall.SIGINT) }

// The sets of signals in /proc/PID/status.
const (
	handled = "\nSigCgt:\t"
	ignored = "\nSigIgn:\t"
)

func hasSignal(pid int, set string, signal syscall.Signal) bool {
	_, rest, _ := strings.Cut(read("/proc/"+strconv.Itoa(pid)+"/status"), set)
	digits, _, _ := strings.Cut(rest, "\n")
	bits, err := strconv.ParseUint(digits, 16, 64)
	return err == nil && signal > 0 && bits>>(signal-1)&1 == 1
}

func read(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}
