//go:build !linux && !windows

package runstore

// BootID returns an empty id, because this system has none. So a reboot looks like a restart of the agent, which finds
// that its containers are gone.
func BootID() (string, error) { return "", nil }
