//go:build !linux

package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const shareMemory = 0

// reserve does nothing here.
func reserve(*os.File, int64) error { return nil }

// bootID returns an empty id: processes from before a restart of the machine are told apart without one.
func bootID() (string, error) { return "", nil }

func isUnified(string) (bool, error) { return false, errors.New("this system has no cgroups") }

func checkShared(string) error { return errors.New("mount propagation needs Linux") }

// seal returns the path itself, because containers can't reach the program.
func seal(path string) (string, *os.File, error) { return path, nil, nil }

func openNull() (*os.File, error) { return os.OpenFile(os.DevNull, os.O_RDWR, 0) }

func (m *merged) addFiles(*initproto.Plan, containerizer.Spec) error {
	if len(m.RootFS) > 0 || len(m.Devices) > 0 {
		return errors.New("root filesystems and devices need Linux")
	}
	return nil
}

func findDevices(paths []string) ([]isolator.Device, error) {
	if len(paths) > 0 {
		return nil, errors.New("allowed_devices needs Linux")
	}
	return nil, nil
}

func (*merged) profileFor(Privileges, containerizer.Linux, *initproto.Capabilities) (string, error) {
	return "", nil
}

// CheckProfile succeeds without a profile, which needs Linux.
func CheckProfile(folder, name string) error {
	if folder != "" || name != "" {
		return errors.New("seccomp profiles need Linux")
	}
	return nil
}

func (m *merged) seccomp(Privileges, containerizer.Linux, *initproto.Capabilities) (string, error) {
	return "", nil
}

func initNamespaces(namespaces []isolator.Namespace, _ bool) ([]initproto.Namespace, error) {
	if len(namespaces) > 0 {
		return nil, fmt.Errorf("a %s namespace needs Linux", namespaces[0].Type)
	}
	return nil, nil
}

func initMounts(mounts []isolator.Mount) ([]initproto.Mount, error) {
	if len(mounts) > 0 {
		return nil, fmt.Errorf("the mount at %s needs Linux", mounts[0].Destination)
	}
	return nil, nil
}

func (l *Launcher) newUserNamespace(uint32) (*os.File, error) { return nil, errors.ErrUnsupported }

func canMapIDs(string, *os.File) bool { return false }

func (m *merged) openNamespaces(*container, ...isolator.NamespaceType) ([]initproto.Namespace, error) {
	return nil, errors.ErrUnsupported
}

func (*Launcher) currentUserLists(context.Context, *container) userLists {
	return userLists{err: errors.ErrUnsupported}
}

func (*merged) openUsers(*container) string { return "" }

func runsSetID(string) bool { return true }

func openNetwork(*record, bool) error { return nil }

// spares need Linux.
type spares struct{}

func (*spares) postpone() (done func()) { return func() {} }
