package jobproto

// DockerArgumentsLabel set to "true" gives a MESOS container Docker's rules for commands: the arguments replace all of
// CMD, and a program replaces ENTRYPOINT. A task with a pull secret uses this label instead of a DOCKER container,
// because agents of release 0.2.0 ignore a DOCKER container's credentials.
const DockerArgumentsLabel = "mezzo.docker_arguments"
