//go:build !linux && !windows

package launcher

import (
	"errors"
)

// Only Linux has mount namespaces.

func (*Launcher) mountInto(*container, attachment) error { return errors.ErrUnsupported }
func unmountFrom(*container, attachment) error           { return errors.ErrUnsupported }

func identify(string) folderID { return folderID{} }
