package initproto

// ReplaceFiles is a special path in a session's plan. It makes mezzo-init replace files and send signals itself, which works
// with any image. The arguments and the output are as for jobproto.ReplaceFiles. Env holds the pid of the container's
// mezzo-init, and the sandbox's path.
const ReplaceFiles = "mezzo:replace-files"

// The output of ReplaceFiles. Unhandled is followed by the name of a signal; the files were still replaced.
const (
	Replaced  = "replaced\n"
	Unhandled = "no process handles "
)
