package jobproto

// DockerArgumentsLabel set to "true" makes a container of type MESOS combine its command with the image's as one of type DOCKER
// does: the arguments replace all of CMD, and a program replaces ENTRYPOINT. It's for tasks with a pull secret that must also run on agents
// of release 0.2.0, which ignore the credentials of a container of type DOCKER.
const DockerArgumentsLabel = "mezzo.docker_arguments"
