package proc

// BootID returns "". Windows needs no boot ID, because job objects don't survive a reboot and so can't be mistaken for new ones.
func BootID() (string, error) { return "", nil }

// StartTime returns 0.
func StartTime(int) (uint64, error) { return 0, nil }
