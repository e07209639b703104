//go:build !linux

package proc

// CheckRlimit always returns nil on this system. If the child can't set a limit, it reports that itself.
func CheckRlimit(int, uint64) error { return nil }
