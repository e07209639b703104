// Package loop has what the state machines need to run in a loop: a type for time, and a budget for each step. A step may touch only so
// many objects and bytes. Work that needs more continues in later steps, piece by piece, and events that must not overtake it wait.
//
// It uses only the standard library and never reads a clock: the daemon and the simulator do. Package effect carries out the steps' effects.
package loop
