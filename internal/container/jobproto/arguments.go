package jobproto

// DockerArgumentsLabel makes a MESOS container follow Docker's rules if it's "true": the task's arguments replace all of
// CMD, and its program replaces ENTRYPOINT. The job scheduler sets it on a task with a pull secret.
const DockerArgumentsLabel = "mezzo.docker_arguments"
