package winjob

import (
	"cmp"
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	user32         = windows.NewLazySystemDLL("user32.dll")
	createDesktop  = user32.NewProc("CreateDesktopExW")
	closeDesktop   = user32.NewProc("CloseDesktop")
	ownStation     = user32.NewProc("GetProcessWindowStation")
	ownDesktop     = user32.NewProc("GetThreadDesktop")
	describeObject = user32.NewProc("GetUserObjectInformationW")
)

// desktopHeap is the heap size, in KB, of an interactive user's desktop. A service's desktop gets only 768 KB, and each
// console takes about 7 KB of that. When the heap is full, new processes exit with 0xC0000142.
const desktopHeap = 20480

// Desktop is a desktop to start processes on. It exists while any process has its handle. The zero value is the caller's desktop.
type Desktop struct {
	Name   string // includes the window station's name
	Handle windows.Handle
}

// OpenDesktop opens or creates a desktop with a large heap. If the caller's desktop has enough heap, it returns the zero Desktop instead.
func OpenDesktop(name string) (Desktop, error) {
	if err := cmp.Or(createDesktop.Find(), closeDesktop.Find(), ownDesktop.Find(), ownStation.Find(), describeObject.Find()); err != nil {
		return Desktop{}, err
	}
	const objectName, heapSize = 2, 5 // UOI_NAME, UOI_HEAPSIZE
	h, _, _ := ownDesktop.Call(uintptr(windows.GetCurrentThreadId()))
	if size, err := describe[uint32](h, heapSize); err == nil && size >= desktopHeap {
		return Desktop{}, nil
	}
	h, _, _ = ownStation.Call()
	station, err := describe[[windows.MAX_PATH]uint16](h, objectName)
	if err != nil {
		return Desktop{}, fmt.Errorf("find the window station: %w", err)
	}
	const allAccess = windows.STANDARD_RIGHTS_REQUIRED | 0x1ff // ask for all rights: child processes get only this handle's rights
	h, _, err = createDesktop.Call(uintptr(unsafe.Pointer(windows.StringToUTF16Ptr(name))), 0, 0, 0, allAccess, 0, desktopHeap, 0)
	if h == 0 {
		return Desktop{}, fmt.Errorf("make the desktop %s: %w", name, err)
	}
	return Desktop{Name: windows.UTF16ToString(station[:]) + `\` + name, Handle: windows.Handle(h)}, nil
}

func describe[T any](object, property uintptr) (value T, err error) {
	if ok, _, err := describeObject.Call(object, property, uintptr(unsafe.Pointer(&value)), unsafe.Sizeof(value), 0); ok == 0 {
		return value, err
	}
	return value, nil
}

// Close closes the handle.
func (d Desktop) Close() {
	if d.Handle != 0 {
		_, _, _ = closeDesktop.Call(uintptr(d.Handle))
	}
}
