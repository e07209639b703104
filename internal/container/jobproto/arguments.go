package jobproto

// DockerArgumentsLabel makes a MESOS container follow Docker's rules if it's "true": the task's arguments replace all of
// CMD, and its program replaces ENTRYPOINT. Agents of release 0.2.0 ignore a DOCKER container's credentials, so a task
// with a pull secret uses a MESOS container with this label instead.
const DockerArgumentsLabel = "mezzo.docker_arguments"
