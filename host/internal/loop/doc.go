// Package loop has what the state machines need to run in a loop: a type for time, and a budget for each step. The budget limits the
// objects and bytes that a step may touch. Larger work continues in later steps, and events that must not overtake that work wait for it.
//
// It uses only the standard library and never reads a clock: the daemon and the simulator do. Package effect carries
// out the steps' effects.
package loop
