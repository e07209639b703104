package initproto

// ReplaceFiles is a special command path in a session's plan. Instead of running a program, mezzo-init replaces files
// and sends signals itself, so this works with any image. The arguments and output are the same as for
// jobproto.ReplaceFiles. Env holds the pid of the container's mezzo-init, and the sandbox's path.
const ReplaceFiles = "mezzo:replace-files"

// The output of ReplaceFiles. Unhandled is followed by the name of a signal; the files were still replaced.
const (
	Replaced  = "replaced\n"
	Unhandled = "no process handles "
)
