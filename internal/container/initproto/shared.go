package initproto

// SharedFolder is a folder in a parent container's sandbox. All nested containers can write to it, whatever user they run as.
const SharedFolder = "mezzo-shared"
