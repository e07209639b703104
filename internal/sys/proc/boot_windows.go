package proc

// BootID returns an empty id: job objects don't survive a restart of the machine.
func BootID() (string, error) { return "", nil }
