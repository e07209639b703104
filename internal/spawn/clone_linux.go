//go:build amd64 || arm64

package spawn

const hasClone = true

// clone makes the system call that starts a process, and returns its ID or a negated error number. The process takes steps until one fails,
// stores that result in failed, and exits. It's in assembly because the process shares the caller's stack, and must not touch it.
//
//go:noescape
func clone(call, first, second uintptr, steps *step, failed *int) int
