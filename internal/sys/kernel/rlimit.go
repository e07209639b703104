package kernel

import "strconv"

// RlimitNumber returns the number of a limit such as "RLIMIT_CORE", and whether this system has that limit.
func RlimitNumber(name string) (int, bool) {
	n, ok := rlimitNumbers[name]
	return n, ok
}

// RlimitName is the reverse of RlimitNumber.
func RlimitName(number int) string {
	for name, n := range rlimitNumbers {
		if n == number {
			return name
		}
	}
	return "limit " + strconv.Itoa(number)
}
