package linkv1

// Executors is the capability in Hello of agents that can run custom executors and task groups.
const Executors = "executors"

// ByMaster is KillTask.KilledBy if nobody has asked the master to kill the task.
const ByMaster = "the master"
