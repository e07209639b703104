//go:build !linux

package proc

// CheckRlimit finds nothing on this system. The child says which limit it can't set.
func CheckRlimit(int, uint64) error { return nil }
