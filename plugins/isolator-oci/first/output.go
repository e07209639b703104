//go:build linux

package first

import (
	"os"
	"sync"
	"syscall"
	"time"
)

// output leads the command's output through pipes. If it had the sandbox's files themselves, opening /dev/stdout would erase one.
type output struct {
	readers []*os.File
	writers []int
	copying sync.WaitGroup
}

// open makes the pipes for stdout and stderr, and starts to copy. No process may be started meanwhile.
func (o *output) open() error {
	for _, to := range []*os.File{os.Stdout, os.Stderr} {
		var ends [2]int
		if err := syscall.Pipe2(ends[:], syscall.O_CLOEXEC); err != nil {
			return err
		}
		_ = syscall.Fchmod(ends[1], 0o666)     // for processes that change their user; not every runtime needs it
		_ = syscall.SetNonblock(ends[0], true) // so that waiting needs no thread
		from := os.NewFile(uintptr(ends[0]), "pipe")
		o.readers, o.writers = append(o.readers, from), append(o.writers, ends[1])
		o.copying.Go(func() {
			for buffer := make([]byte, 32<<10); ; {
				n, err := from.Read(buffer)
				if err != nil {
					return
				}
				_, _ = to.Write(buffer[:n]) // a full disk doesn't stop the command
			}
		})
	}
	return nil
}

// files returns the command's descriptors.
func (o *output) files() []uintptr { return []uintptr{0, uintptr(o.writers[0]), uintptr(o.writers[1])} }

// finish copies the rest, after the container's other processes were killed.
func (o *output) finish() {
	const patience = 5 * time.Second // another container may have been given a pipe
	for i, r := range o.readers {
		_ = syscall.Close(o.writers[i])
		_ = r.SetReadDeadline(time.Now().Add(patience))
	}
	o.copying.Wait()
}
