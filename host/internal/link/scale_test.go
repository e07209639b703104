//go:build !race

package link

const returningAgents = 5000
