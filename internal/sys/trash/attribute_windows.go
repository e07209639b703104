package trash

import (
	"io/fs"
	"os"

	"github.com/Microsoft/go-winio"
)

// withPrivileges calls do with the privileges to back up and restore files, if this process has them. Windows then ignores the
// permissions that a task has set, because os.Root opens everything "for backup". Only this thread gets the privileges, and no
// permissions change, so a link can't make us unlock somebody else's file.
func withPrivileges(do func() error) error {
	called := false
	err := winio.RunWithPrivileges([]string{winio.SeBackupPrivilege, winio.SeRestorePrivilege}, func() error {
		called = true
		return do()
	})
	if !called { // the agent isn't an administrator
		return do()
	}
	return err
}

func links(fs.FileInfo) uint64 { return 1 }

// clearAttributes clears the read-only attribute. Windows can ignore that when it deletes a file, but only if the permissions allow it.
func clearAttributes(root *os.Root, name string) { _ = root.Chmod(name, 0o600) }

func removeACLs(string) error { return nil }

func admitProjects(*os.Root) bool { return false }
