package logship

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// openNoLink follows no link out of the file's folder. Unlike os.Open, it lets rotation rename the file.
func openNoLink(path string) (*os.File, error) { return os.OpenInRoot(filepath.Split(path)) }

// describe also reports whether it's a regular file without other names.
func describe(f *os.File) (_ file, plain bool) {
	var s windows.ByHandleFileInformation
	err := windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &s)
	id := fileID{Inode: uint64(s.FileIndexHigh)<<32 | uint64(s.FileIndexLow)} // on NTFS, a later file gets another one
	const odd = windows.FILE_ATTRIBUTE_DIRECTORY | windows.FILE_ATTRIBUTE_SPARSE_FILE
	return file{f, id, int64(s.FileSizeHigh)<<32 | int64(s.FileSizeLow), false}, err == nil && s.FileAttributes&odd == 0 && s.NumberOfLinks <= 1
}

// skipHole has nothing to do, because describe refuses files that can have holes.
func (*position) skipHole(*os.File) bool { return true }
