package kernel

// rlimitNumbers is empty, because Windows has no such limits.
var rlimitNumbers map[string]int
