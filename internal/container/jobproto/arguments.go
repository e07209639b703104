package jobproto

// DockerArgumentsLabel set to "true" makes a MESOS container combine its command with the image's the way a DOCKER
// container does: the arguments replace all of CMD, and a program replaces ENTRYPOINT. Agents of release 0.2.0 ignore a
// DOCKER container's credentials, so a task with a pull secret needs this label to run on them too.
const DockerArgumentsLabel = "mezzo.docker_arguments"
