// Package nemesis is the game day. It sets up four machines with `mezzo cluster init` and `join`, runs two teams' applications on them,
// and breaks them at random while clients work. docs/guarantees.md lists the rules that must hold, and docs/design/game-day.md
// the faults.
//
// A seed decides the faults, their targets and their lengths. The timing of the processes differs from run to run.
//
//	make nemesis SECONDS=600 SEED=7
//
// Each run needs two cores. `make test-all PART=gameday` runs one seed for five minutes, and PART=gameday-rest two more.
// PART=planted builds Mezzo with each of seven bugs, such as a missing fsync, and checks that the test finds it.
//
// A failure prints the seed, the broken rule, and a folder with the daemons' logs and timeline.svg, a picture of all faults and
// requests. Open that in a browser, and point at a red request to see its error. REPORTS=FOLDER keeps the folder after a success, too.
// It may take several runs to see a failure again. All machines share the host's CPUs, so clients wait longer while it's overloaded.
// That has limits: if /proc/pressure/cpu stays above 90%, etcd's writes time out even without a fault.
//
// The parts of the test:
//
//   - A world is the cluster. Each machine has its own namespaces and disk, and all packets pass through the test's network.
//   - A game plays rounds of faults on a world. After each round, it waits until the cluster is at full strength.
//   - An operation is a command such as `mezzo cluster rotate`. It's one long round, which causes faults at the command's steps.
//   - Each workload runs jobs or clients, notes what they see on the timeline, and checks its own rules. To test a new feature, add a
//     workload to newGame, or a fault to faults.
package nemesis
