package initproto

// ReplaceFiles is a special command path in a session's plan. It tells mezzo-init to replace files and send signals
// itself. No program is run, so it works with any image. The arguments and output are the same as for
// jobproto.ReplaceFiles. The plan's Env holds the pid of the container's mezzo-init, and the sandbox's path.
const ReplaceFiles = "mezzo:replace-files"

// The output of ReplaceFiles. Unhandled is followed by the name of a signal; the files were still replaced.
const (
	Replaced  = "replaced\n"
	Unhandled = "no process handles "
)
