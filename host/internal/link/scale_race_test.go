//go:build race

package link

// Use fewer agents with the race detector, because it makes lock operations slower as the number of goroutines grows.
const returningAgents = 500
