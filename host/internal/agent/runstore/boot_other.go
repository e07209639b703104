//go:build !windows

package runstore

import "github.com/mezzo-cluster/mezzo/internal/sys/proc"

// BootID returns an id that changes only when the machine reboots. The id is empty if the system has none. A reboot
// then looks like an agent restart after which all containers are gone.
func BootID() (string, error) { return proc.BootID() }
