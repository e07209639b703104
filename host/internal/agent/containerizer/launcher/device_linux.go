package launcher

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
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
	all, err := devicesIn("/dev")
	for _, d := range all {
		if _, taken := m.requests[deviceRequest+d.Path]; !taken {
			m.Devices = append(m.Devices, d)
		}
	}
	return err
}

// devicesIn returns the machine's devices in a folder and below it. It follows no links.
func devicesIn(folder string) (all []isolator.Device, _ error) {
	err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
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
		if device, err := machineDevice(path); err == nil { // as above
			all = append(all, device)
		}
		return nil
	})
	return all, err
}

// findDevices returns devices of the machine. A folder stands for the devices that it has now.
func findDevices(paths []string) ([]isolator.Device, error) {
	var all []isolator.Device
	for _, path := range paths {
		found, err := devicesAt(path)
		if err != nil {
			return nil, fmt.Errorf("find the device %s of allowed_devices: %w", path, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

func devicesAt(path string) ([]isolator.Device, error) {
	if info, err := os.Lstat(path); err != nil || !info.IsDir() {
		d, err := machineDevice(path)
		return []isolator.Device{d}, err
	}
	all, err := devicesIn(path)
	if err == nil && len(all) == 0 {
		return nil, errors.New("the folder has no devices")
	}
	return all, err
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
