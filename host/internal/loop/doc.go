// Package loop provides what the state machines need to run in a loop: a type for time, and a budget for each step. The
// budget limits the objects and bytes that a step may touch. Work that exceeds the budget continues in later steps, and
// any event that must come after that work waits until the work is done.
//
// The package uses only the standard library. It gets the time from the daemon or the simulator, and never reads a
// clock. Package effect carries out the steps' effects.
package loop
