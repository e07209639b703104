//go:build !linux

package launcher

import (
	"context"
	"errors"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func checkShared(string) error { return errors.New("mount propagation needs Linux") }

func findDevices(paths []string) ([]isolator.Device, error) {
	if len(paths) > 0 {
		return nil, errors.New("allowed_devices needs Linux")
	}
	return nil, nil
}

// CheckProfile returns an error if a seccomp profile is configured, because profiles need Linux.
func CheckProfile(folder, name string) error {
	if folder != "" || name != "" {
		return errors.New("seccomp profiles need Linux")
	}
	return nil
}

func (*merged) seccomp(Privileges, containerizer.Linux, *capabilitySets) (string, error) {
	return "", nil
}

func (*merged) addMachineDevices() error { return nil }

func runsSetID(string) bool { return true }

func hasOwnNetwork(int) bool { return false }

// awaitExit returns at once, so the runtime's Wait does the waiting.
func awaitExit(context.Context, int, uint64) {}

// identify always returns zero, so a replaced volume goes unnoticed. Outside Linux, agents aren't meant to be shared by tenants.
func identify(string) folderID { return folderID{} }

// offerPorts does nothing: only Linux can reserve ports.
func (*Launcher) offerPorts() error { return nil }

func (*Launcher) holdPorts(int, uint64) error { return nil }
