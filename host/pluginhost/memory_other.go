//go:build !linux

package pluginhost

// residentMemory returns 0, because there is no /proc.
func residentMemory(int) uint64 { return 0 }
