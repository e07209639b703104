package metrics

import "golang.org/x/sys/unix"

// loadUnit is a load of 1 in the kernel's fixed-point numbers.
const loadUnit = 1 << 16

func readSystem() (load [3]float64, mem memory, ok bool) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return load, mem, false
	}
	for i, l := range info.Loads {
		load[i] = float64(l) / loadUnit
	}
	unit := float64(info.Unit)
	return load, memory{total: float64(info.Totalram) * unit, free: float64(info.Freeram) * unit}, true
}
