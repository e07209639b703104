package launcher

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// notOfMachine are the files and folders in /dev that every container has for itself.
var notOfMachine = []string{
	"/dev/console", "/dev/full", "/dev/mqueue", "/dev/null", "/dev/ptmx", "/dev/pts", "/dev/random", "/dev/shm", "/dev/tty", "/dev/urandom", "/dev/zero",
}

// addMachineDevices gives a container all devices of the machine that it doesn't have yet.
func (m *merged) addMachineDevices() error {
	return filepath.WalkDir("/dev", func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // it has just been unplugged
			return nil
		case err != nil:
			return err
		case slices.Contains(notOfMachine, path) && d.IsDir():
			return fs.SkipDir
		case slices.Contains(notOfMachine, path) || d.Type()&fs.ModeDevice == 0:
			return nil
		}
		device, err := machineDevice(path)
		if err != nil {
			return nil //nolint:nilerr // as above
		}
		if _, taken := m.requests[deviceRequest+path]; !taken {
			m.Devices = append(m.Devices, device)
		}
		return nil
	})
}

// findDevices returns devices of the machine.
func findDevices(paths []string) ([]isolator.Device, error) {
	var all []isolator.Device
	for _, path := range paths {
		d, err := machineDevice(path)
		if err != nil {
			return nil, fmt.Errorf("find the device %s of allowed_devices: %w", path, err)
		}
		all = append(all, d)
	}
	return all, nil
}

// machineDevice returns a device of the machine, with its owner and mode.
func machineDevice(path string) (isolator.Device, error) {
	var s syscall.Stat_t
	if err := syscall.Lstat(path, &s); err != nil {
		return isolator.Device{}, err
	}
	d := isolator.Device{Path: path, Major: int64(unix.Major(s.Rdev)), Minor: int64(unix.Minor(s.Rdev)), FileMode: s.Mode & 0o777, UID: s.Uid, GID: s.Gid}
	switch s.Mode & unix.S_IFMT {
	case unix.S_IFCHR:
		d.Type = "c"
	case unix.S_IFBLK:
		d.Type = "b"
	default:
		return d, errors.New("it is not a device")
	}
	return d, nil
}
