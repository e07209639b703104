// Package daemon runs a master, an agent, or both. It starts the plugins, opens the stores and listeners, and drives
// the state machines with real clocks, sockets and disks. It only connects other packages and leaves decisions to
// them, so it is the only one that may import them all.
package daemon
