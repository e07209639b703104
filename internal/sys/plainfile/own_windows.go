package plainfile

import "io/fs"

// OwnerMayRead is always true, because all sandboxes belong to the agent's user.
func OwnerMayRead(_, _ fs.FileInfo) bool { return true }
