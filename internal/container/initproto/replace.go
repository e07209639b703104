package initproto

// ReplaceFiles is a command for sessions that mezzo-init carries out itself, so it works with any image. It replaces files that are
// secret volumes, each in one step, and then sends signals to the processes that handle them.
//
// Its arguments are the names of the signals with spaces between, and then the path and the content of each file. A relative path is in
// the sandbox. It prints Replaced if all went well. In the plan, Env has the process ID of the container's mezzo-init, and the sandbox.
//
// Schedulers use it with agents of other releases, so the arguments never change. Other runtimes don't find such a program.
const ReplaceFiles = "mezzo:replace-files"

// The output of ReplaceFiles. Unhandled is followed by the name of a signal, and the files are replaced then, too.
const (
	Replaced  = "replaced\n"
	Unhandled = "no process handles "
)
