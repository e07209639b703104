package initproto

// SharedFolder is a folder of a parent's sandbox that all of its nested containers can write to, whatever their users are.
const SharedFolder = "mezzo-shared"
