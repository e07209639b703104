package rlimit

// numbers is empty, because Windows has no such limits.
var numbers map[string]int
