package launcher

import (
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// starters are the folders through which a user can ask the machine to start a program. It would run outside of the user's container.
var starters = []string{
	"/run/user",         // systemd --user, and the session's D-Bus
	"/run/dbus",         // the system's D-Bus, where any user can ask for a systemd --user
	"/var/spool/cron",   // and Debian's at
	"/var/spool/at",     // Red Hat's
	"/var/spool/atd",    // Arch's
	"/var/spool/atjobs", // SUSE's
	"/var/spool/fcron",
}

// hiddenStarters returns the starters to hide from a container that sees the machine's files. Root could get around that anyway. It leaves
// out folders that the container needs, for its sandbox or for what an isolator mounts.
func (m *merged) hiddenStarters(sandbox string) (hidden []string) {
	if m.owner == nil || len(m.RootFS) > 0 {
		return nil
	}
	for _, folder := range starters {
		if info, err := os.Stat(folder); err != nil || !info.IsDir() {
			continue
		}
		inside := func(path string) bool { return strings.HasPrefix(path+"/", folder+"/") }
		if !inside(sandbox) && !slices.ContainsFunc(m.Mounts, func(m isolator.Mount) bool { return inside(m.Source) || inside(m.Destination) }) {
			hidden = append(hidden, folder)
		}
	}
	return hidden
}
