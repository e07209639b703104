// Command mezzo-jobs is the job scheduler. `mezzo job scheduler` runs it.
package main

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/command"

func main() { command.SchedulerMain(newScheduler) }
