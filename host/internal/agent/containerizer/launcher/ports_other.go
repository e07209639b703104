//go:build !linux

package launcher

// holdPorts does nothing: only Linux can keep ports.
func (*Launcher) holdPorts(int, uint64) error { return nil }
