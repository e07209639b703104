package containerizer

// Refuses is the prefix of the error when a launch fails because of the machine, not the task. Frameworks look for this
// text in a task's status, so it must not change.
const Refuses = "the agent refuses new tasks: "
