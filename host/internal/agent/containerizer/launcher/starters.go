package launcher

import (
	"io/fs"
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

// systemd is the folder with the sockets of systemd and journald. Both have one thread, and a task can block it by sending a descriptor that
// takes long to close. The folder as a whole must stay visible, because /etc/resolv.conf often leads there.
const systemd = "/run/systemd"

// hiddenFolders returns the folders of the machine's services that a container must not see.
func (m *merged) hiddenFolders(site Privileges, sandbox string) (hidden []string) {
	services := []string{systemd + "/userdb"}
	if site.HideSyslog {
		services = append(services, systemd+"/journal") // where /dev/log leads
	}
	for _, folder := range slices.Concat(starters, services) {
		if m.hides(folder, sandbox, fs.ModeDir) {
			hidden = append(hidden, folder)
		}
	}
	return hidden
}

// hiddenSockets returns the sockets directly in systemd's folder that a container must not see. Each version of systemd has different ones.
func (m *merged) hiddenSockets(sandbox string) (hidden []string) {
	if !m.hidesAny() {
		return nil
	}
	entries, _ := os.ReadDir(systemd) // not every machine has it
	for _, e := range entries {
		if path := systemd + "/" + e.Name(); e.Type() == fs.ModeSocket && m.hides(path, sandbox, fs.ModeSocket) {
			hidden = append(hidden, path)
		}
	}
	return hidden
}

// hidesAny is false for a container with an image, which can't see the machine's files anyway, and for root, who could get around a cover.
func (m *merged) hidesAny() bool { return m.owner != nil && len(m.RootFS) == 0 }

// hides reports whether to hide a file from the container. The file must exist and have the given type. It stays visible if the sandbox or an
// isolator's mount needs it.
func (m *merged) hides(file, sandbox string, kind fs.FileMode) bool {
	if !m.hidesAny() {
		return false
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Type() != kind {
		return false
	}
	inside := func(path string) bool { return strings.HasPrefix(path+"/", file+"/") }
	return !inside(sandbox) && !slices.ContainsFunc(m.Mounts, func(m isolator.Mount) bool { return inside(m.Source) || inside(m.Destination) })
}
