// Package rlimit knows the limits of setrlimit(2) that this system has.
package rlimit

// Number returns the number of a limit such as "RLIMIT_CORE", and whether this system has that limit.
func Number(name string) (int, bool) {
	n, ok := numbers[name]
	return n, ok
}
