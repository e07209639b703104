//go:build windows

package hcs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"unsafe"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"
)

// pinFolders keeps the folders that the container mounts from becoming links, until unpinFolders is called or the process ends.
//
// Whoever can write to a folder can turn it into a junction in place, even while it's open, and Windows follows that in the source
// of a mount. But the folder has to be empty. So each gets a hidden file that nobody can remove.
func (h *holder) pinFolders() error {
	_ = winio.EnableProcessPrivileges([]string{winio.SeBackupPrivilege, winio.SeRestorePrivilege}) // without them, permissions apply
	for _, m := range h.System.MappedDirectories {
		if err := h.pin(m.HostPath); err != nil {
			return fmt.Errorf("mount %s: %w", m.HostPath, err)
		}
	}
	return nil
}

func (h *holder) pin(path string) error {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE
	folder, err := winio.OpenForBackup(path, windows.GENERIC_READ, share, windows.OPEN_EXISTING) // which doesn't follow a link
	if err != nil {
		return err
	}
	defer folder.Close()
	name, _ := windows.NewNTUnicodeString(".mezzo-" + rand.Text()) // it has no NUL
	where := &windows.OBJECT_ATTRIBUTES{RootDirectory: windows.Handle(folder.Fd()), ObjectName: name, Attributes: windows.OBJ_DONT_REPARSE}
	where.Length = uint32(unsafe.Sizeof(*where))
	var file windows.Handle
	err = windows.NtCreateFile(&file, windows.FILE_READ_DATA|windows.DELETE, where, new(windows.IO_STATUS_BLOCK), nil, windows.FILE_ATTRIBUTE_HIDDEN,
		share, windows.FILE_CREATE, windows.FILE_NON_DIRECTORY_FILE|windows.FILE_DELETE_ON_CLOSE|windows.FILE_OPEN_FOR_BACKUP_INTENT, 0, 0)
	if err == nil {
		h.pins = append(h.pins, file)
	}
	// Check for a link only now that the folder can no longer change.
	wide, _ := windows.UTF16PtrFromString(path) // the path is valid: it was just opened
	if attributes, err := windows.GetFileAttributes(wide); err != nil {
		return err
	} else if attributes&windows.FILE_ATTRIBUTE_REPARSE_POINT != 0 {
		return errors.New("the folder has become a link; remove it, and create the folder again")
	}
	if err != nil && !errors.Is(err, windows.STATUS_MEDIA_WRITE_PROTECTED) { // nobody can create a link on such a drive either
		return fmt.Errorf("create a file that keeps the folder from becoming a link: %w", err)
	}
	return nil
}

func (h *holder) unpinFolders() {
	for _, file := range h.pins {
		_ = windows.CloseHandle(file) // nothing was written
	}
}
