// Package sim runs a whole cluster in one goroutine and in virtual time, driven by a seed.
//
// The decisions are real: the state machines of packages master and agent, the executors of package effect, the
// records of package record, the registry's state and the DRF allocator. Everything around them is simulated: clocks,
// timers, the network, disks, the registry's log, containers, the connection to the allocator, and schedulers. The
// simulation injects faults: connections break, messages are delayed, processes are killed halfway through their
// effects, machines lose unsynced writes, and masters lose their leadership without noticing.
//
// After each step, the simulator checks the rules that must always hold. At the end, it stops the faults and
// checks that the cluster recovers: each task has ended exactly once for its framework or is still running, and
// no status update was lost. A run depends only on its seed. Its hash covers every event and every effect.
// To print them for seed 7, run `go test ./host/sim -run TestReplay -v -seed 7`.
//
// In every fifth run, one role lends its guarantee. Only tasks that borrow may be taken back, and only after their
// deadline. The loans of the master and the allocator must match those tasks. Once the cluster has recovered, the
// owner must get its guarantee back. Then it loses the guarantee, and competes with a greedy rival: its request must
// neither starve nor hold its whole fair share for good.
//
// The package may import the state machines, package effect and plugins/allocator-drf/drf, but nothing that does I/O.
package sim
