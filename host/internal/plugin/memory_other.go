//go:build !linux

package plugin

// residentMemory returns 0, because there is no /proc.
func residentMemory(int) uint64 { return 0 }
