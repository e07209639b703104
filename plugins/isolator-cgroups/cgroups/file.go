//go:build linux

package cgroups

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// write writes a value to a file of a cgroup. The kernel accepts or rejects it immediately.
func write(folder, name string, value int64) error {
	return writeText(folder, name, strconv.FormatInt(value, 10))
}

func writeText(folder, name, value string) error {
	return writeEach(folder, name, func(error) bool { return false }, value)
}

// writeEach writes several values to a file of a cgroup, one after the other. It continues after errors that are harmless. An os.File
// would register with the runtime's poller, which takes longer than everything else here.
func writeEach(folder, name string, harmless func(error) bool, values ...string) error {
	fd, err := unix.Open(folder+"/"+name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return withCode(fmt.Errorf("open %s of a cgroup: %w", name, err))
	}
	defer unix.Close(fd) //nolint:errcheck // the kernel has accepted or rejected each value by then
	for _, value := range values {
		if _, err := uninterrupted(func() (int, error) { return unix.Write(fd, []byte(value)) }); err != nil && !harmless(err) {
			return withCode(fmt.Errorf("set %s to %s: %w", name, value, err))
		}
	}
	return nil
}

// uninterrupted calls f again while signals interrupt it. Go's runtime sends itself signals.
func uninterrupted(f func() (int, error)) (int, error) {
	for {
		if n, err := f(); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

// withCode gives an error from the kernel the code that tells callers what to do.
func withCode(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.ENOMEM), errors.Is(err, syscall.EAGAIN):
		return sdk.Errorf(sdk.ResourceExhausted, "%w", err)
	case errors.Is(err, syscall.EINVAL), errors.Is(err, syscall.ERANGE):
		return sdk.Errorf(sdk.InvalidArgument, "%w", err)
	case errors.Is(err, syscall.EBUSY):
		return sdk.Errorf(sdk.Aborted, "%w", err)
	case errors.Is(err, os.ErrNotExist):
		return sdk.Errorf(sdk.NotFound, "%w", err)
	default:
		return sdk.Errorf(sdk.FailedPrecondition, "%w", err)
	}
}

// read returns the content of a cgroup's file without surrounding white space, or "" if it can't be read.
func read(folder, name string) string {
	fd, err := unix.Open(folder+"/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd) //nolint:errcheck // only read
	var text []byte
	var part [4096]byte
	for {
		n, err := uninterrupted(func() (int, error) { return unix.Read(fd, part[:]) })
		if err != nil {
			return ""
		}
		// The kernel returns as many lines as fit, so a short part is the last one.
		if text = append(text, part[:n]...); n < len(part)/2 {
			return strings.TrimSpace(string(text))
		}
	}
}

// number returns the number in a file, or nil if there is none, as in "max".
func number(folder, name string) *uint64 {
	n, err := strconv.ParseUint(read(folder, name), 10, 64)
	if err != nil {
		return nil
	}
	return &n
}

// table returns the numbers in a file with a name and a number on each line.
func table(folder, name string) map[string]uint64 {
	text := read(folder, name)
	out := make(map[string]uint64, strings.Count(text, "\n")+1)
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if n, err := strconv.ParseUint(value, 10, 64); err == nil {
			out[key] = n
		}
	}
	return out
}

// entry returns a number from a table, or nil.
func entry(t map[string]uint64, key string) *uint64 {
	if n, ok := t[key]; ok {
		return &n
	}
	return nil
}

// small converts a number to 32 bits, for fields of Mesos. Larger numbers become the maximum.
func small(n *uint64) *uint32 {
	if n == nil {
		return nil
	}
	return new(uint32(min(*n, 1<<32-1)))
}

// seconds converts a number of time units to seconds.
func seconds(n *uint64, perSecond float64) *float64 {
	if n == nil {
		return nil
	}
	return new(float64(*n) / perSecond)
}
