//go:build !amd64 && !arm64

package spawn

const hasClone = false

func clone(_, _, _ uintptr, _ *step, _ *int) int { panic("unreachable") }
