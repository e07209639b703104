package memsize

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// Machine returns the machine's memory in bytes, or 0 if it is unknown.
func Machine() int64 {
	var status struct { // MEMORYSTATUSEX
		length, _ uint32
		total     int64
		_         [6]uint64
	}
	status.length = uint32(unsafe.Sizeof(status))
	_, _, _ = windows.NewLazySystemDLL("kernel32.dll").NewProc("GlobalMemoryStatusEx").Call(uintptr(unsafe.Pointer(&status)))
	return status.total
}
