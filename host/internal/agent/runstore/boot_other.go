//go:build !windows

package runstore

import "github.com/mezzo-cluster/mezzo/internal/sys/proc"

// BootID returns an id that changes only when the machine reboots. If the system has none, it's empty. A reboot then looks like a restart of
// the agent, which finds that its containers are gone.
func BootID() (string, error) { return proc.BootID() }
