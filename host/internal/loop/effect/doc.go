// Package effect runs the state machines of the master and the agent. Its loop takes events one by one, publishes the
// new state, and then carries out the effects in order.
//
// Effects reach the outside through ports. The daemon provides real ones and the simulator simulated ones, so both run
// the same code. The real clock and timers are here. The package may import the state machines and their plain types, but not gRPC or HTTP.
package effect
