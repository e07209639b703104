//go:build !linux && !windows

package trash

import (
	"io/fs"
	"os"
)

func links(fs.FileInfo) uint64 { return 1 }

func clearAttributes(*os.Root, string) {}

func removeACLs(string) error { return nil }

func admitProjects(*os.Root) bool { return false }

func withPrivileges(do func() error) error { return do() }
