//go:build amd64 || arm64

package spawn

const hasClone = true

// clone makes the system call that starts a process, and returns the process ID or a negated error number. The new process runs the steps
// in order. If one fails, it stores the result in failed and exits. clone is written in assembly because the process shares the caller's
// stack and must not touch it.
//
//go:noescape
func clone(call, first, second uintptr, steps *step, failed *int) int
