package ownfolder

// Check does nothing: on Windows, the file mode doesn't say who can write to a folder.
func Check(string) error { return nil }
