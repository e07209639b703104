// Package filelimit remembers the limit on open files that the program was started with. Package syscall raises the limit, and
// restores it only for the processes that it starts itself.
//
// Packages are initialized in the order of their import paths, once their imports are. So this one comes before syscall, as long as it
// imports nothing.
package filelimit

import _ "unsafe" // for go:linkname

// Limit is the kernel's struct rlimit64.
type Limit struct{ Soft, Hard uint64 }

// Inherited is the limit that the program was started with.
var Inherited = func() (l Limit) {
	const openFiles = 7
	_ = prlimit(0, openFiles, nil, &l) // reading one's own limit can't fail
	return l
}()

// Package syscall exports this for golang.org/x/sys/unix.
//
//go:linkname prlimit syscall.prlimit
func prlimit(pid, resource int, set, old *Limit) error
