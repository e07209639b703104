//go:build linux

// Package overlay mounts root filesystems for runtimes. It imports only golang.org/x/sys/unix, because mezzo-init links it.
package overlay

import (
	"errors"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// page is the length at which mount(2) cuts options off. The paths of about 50 layers fit.
const page = 4096

// Mount is like [unix.Mount], but an overlay's options can be longer than a page. In that case, Mount needs /proc and an absolute target,
// and changes the process's working directory until it returns. Mount can also mount a volatile overlay a second time. Don't do that
// after a reboot, because its files may be incomplete.
func Mount(source, target, kind string, flags uintptr, data string) error {
	before, after, volatile := strings.Cut(","+data, ",volatile,")
	if kind != "overlay" || !volatile {
		return mountLong(source, target, kind, flags, data)
	}
	removeMarker(data)
	err := mountLong(source, target, kind, flags, data)
	if errors.Is(err, unix.EIO) { // Linux refuses volatile after any failed write on the file system, until something syncs all of it
		return mountLong(source, target, kind, flags, (before + "," + after)[1:])
	}
	return err
}

// removeMarker removes the marker that Linux leaves in a volatile overlay's workdir to prevent a second mount. If it can't, the mount fails.
func removeMarker(data string) {
	_, rest, _ := strings.Cut(data, ",workdir=")
	if work, _, _ := strings.Cut(rest, ","); work != "" {
		_ = unix.Unlink(work + "/work/incompat/volatile/dirty")
		_ = unix.Rmdir(work + "/work/incompat/volatile")
	}
}

// mountLong shortens the options if it has to, and mounts.
func mountLong(source, target, kind string, flags uintptr, data string) error {
	if kind != "overlay" || len(data) < page {
		return unix.Mount(source, target, kind, flags, data)
	}
	const folder = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	here, err := unix.Open(".", folder, 0)
	if err != nil {
		return errors.New("open the working directory: " + err.Error())
	}
	defer unix.Close(here) //nolint:errcheck // it only names the folder
	// In the folder of this process's descriptors, the path of an open layer is only a number.
	options := strings.Split(data, ",")
	for i, option := range options {
		paths, ok := strings.CutPrefix(option, "lowerdir=")
		if !ok {
			continue
		}
		var numbers []string
		for path := range strings.SplitSeq(paths, ":") {
			layer, err := unix.Open(path, folder, 0)
			if err != nil {
				return errors.New("open " + path + ": " + err.Error())
			}
			defer unix.Close(layer) //nolint:errcheck // as above
			numbers = append(numbers, strconv.Itoa(layer))
		}
		options[i] = "lowerdir=" + strings.Join(numbers, ":")
	}
	if err := unix.Chdir("/proc/self/fd"); err != nil {
		return errors.New("enter /proc/self/fd: " + err.Error())
	}
	return errors.Join(unix.Mount(source, target, kind, flags, strings.Join(options, ",")), unix.Fchdir(here))
}
