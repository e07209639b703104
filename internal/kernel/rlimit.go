package kernel

// RlimitNumber returns the number of a limit such as "RLIMIT_CORE", and whether this system has that limit.
func RlimitNumber(name string) (int, bool) {
	n, ok := rlimitNumbers[name]
	return n, ok
}
