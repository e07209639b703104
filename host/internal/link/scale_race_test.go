//go:build race

package link

// With the race detector, each operation on a lock takes longer the more goroutines there are.
const returningAgents = 500
