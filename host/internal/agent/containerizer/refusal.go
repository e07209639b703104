package containerizer

// Refuses precedes the reason when a launch fails because of the machine, and not because of the task. Frameworks look for this text
// in a task's status, so it must not change.
const Refuses = "the agent refuses new tasks: "
