package docker

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/container/docker/ulimit"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// linux returns the task's linux_info, and makes it if it's missing.
func (t *translation) linux() *mesos.LinuxInfo {
	if t.Container.LinuxInfo == nil {
		t.Container.LinuxInfo = &mesos.LinuxInfo{}
	}
	return t.Container.LinuxInfo
}

func (t *translation) privileged(value string) error {
	on, err := truth(value)
	if err == nil && on {
		t.Container.Docker.Privileged = &on
	}
	return err
}

func (t *translation) pid(value string) error {
	if value != "host" {
		return errors.New("want host")
	}
	t.linux().SharePidNamespace = proto.Bool(true)
	return nil
}

func (t *translation) ipc(value string) error {
	mode, ok := map[string]mesos.LinuxInfo_IpcMode{"host": mesos.LinuxInfo_SHARE_PARENT, "private": mesos.LinuxInfo_PRIVATE}[value]
	if !ok {
		return errors.New("want host or private")
	}
	if now := t.Container.GetLinuxInfo(); now != nil && now.IpcMode != nil && now.GetIpcMode() != mode {
		return errors.New("the task has another ipc_mode, or a shm-size")
	}
	t.linux().IpcMode = &mode
	return nil
}

// shmSize takes a size such as 64m. Mesos's field has megabytes.
func (t *translation) shmSize(value string) error {
	const mega = 1 << 20
	bytes, err := size(value)
	if err != nil {
		return err
	}
	if t.Container.GetLinuxInfo().GetIpcMode() == mesos.LinuxInfo_SHARE_PARENT || t.Container.GetLinuxInfo().GetShmSize() != 0 {
		return errors.New("the task has another size, or shares the agent's /dev/shm")
	}
	t.linux().IpcMode = mesos.LinuxInfo_PRIVATE.Enum()
	t.linux().ShmSize = proto.Uint32(uint32((bytes + mega - 1) / mega)) //nolint:gosec // size has checked it
	return nil
}

// SwapLabel is a task's label with the bytes of memory and swap that it wants to stay within together. It can only lower the agent's limit.
const SwapLabel = "memory_swap"

// memorySwap takes a size. With -1 or 0, the task swaps as much as the agent allows.
func (t *translation) memorySwap(value string) error {
	if value == "-1" || value == "0" {
		return nil
	}
	bytes, err := size(value)
	if err != nil {
		return fmt.Errorf("%w, or -1", err)
	}
	return t.label(SwapLabel + "=" + strconv.FormatUint(bytes, 10))
}

func size(value string) (uint64, error) {
	value = strings.ToLower(value)
	digits := strings.TrimRight(value, "bkmg")
	unit, ok := map[string]uint64{"": 1, "b": 1, "k": 1 << 10, "kb": 1 << 10, "m": 1 << 20, "mb": 1 << 20, "g": 1 << 30, "gb": 1 << 30}[value[len(digits):]]
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || !ok || n == 0 || n > math.MaxUint32<<20/unit {
		return 0, errors.New("want a size such as 64m")
	}
	return n * unit, nil
}

// securityOption takes what chooses a seccomp profile. It leaves the rest to Options.securityOption.
func (t *translation) securityOption(value string) error {
	name, profile := SplitSecurityOption(value)
	if name != "seccomp" || profile == "" {
		return errSecurityOption
	}
	if t.Container.GetLinuxInfo().GetSeccomp() != nil {
		return errSecondProfile
	}
	if profile == "unconfined" {
		t.linux().Seccomp = &mesos.SeccompInfo{Unconfined: proto.Bool(true)}
	} else {
		t.linux().Seccomp = &mesos.SeccompInfo{ProfileName: &profile}
	}
	return nil
}

// cgroupNamespace accepts what every container with an image has.
func cgroupNamespace(_ *translation, value string) error {
	if value != "private" {
		return errors.New("want private; to see the machine's cgroups, use a volume with the host path /sys/fs/cgroup")
	}
	return nil
}

func (t *translation) ulimit(value string) error {
	l, err := Ulimit(value)
	if err != nil {
		return err
	}
	if t.Container.RlimitInfo == nil {
		t.Container.RlimitInfo = &mesos.RLimitInfo{}
	}
	t.Container.RlimitInfo.Rlimits = append(t.Container.RlimitInfo.Rlimits, l)
	return nil
}

// Ulimit returns the result of ulimit.Parse in Mesos's form.
func Ulimit(value string) (*mesos.RLimitInfo_RLimit, error) {
	l, err := ulimit.Parse(value)
	if err != nil {
		return nil, err
	}
	kind := mesos.RLimitInfo_RLimit_Type(mesos.RLimitInfo_RLimit_Type_value["RLMT_"+l.Name])
	return &mesos.RLimitInfo_RLimit{Type: &kind, Soft: &l.Soft, Hard: &l.Hard}, nil
}

// every stands for all capabilities.
const every = "ALL"

func addCapability(list *[]string, name string) error {
	name = strings.ToUpper(name)
	if name != every {
		full, err := Capability(name)
		if err != nil {
			return err
		}
		name = full
	}
	*list = append(*list, name)
	return nil
}

// addCapabilities changes the capabilities that containers have by default. As under Docker, the result is the bounding set, which
// root has in full. An effective set would give all of it to other users, too.
func (t *translation) addCapabilities() {
	has := slices.Clone(DefaultCapabilities)
	if slices.Contains(t.drop, every) {
		has = nil
	}
	if slices.Contains(t.add, every) {
		has = slices.Clone(kernel.Capabilities)
	}
	has = slices.DeleteFunc(has, func(c string) bool { return slices.Contains(t.drop, c) })
	for _, c := range t.add {
		if c != every && !slices.Contains(has, c) {
			has = append(has, c)
		}
	}
	if slices.Equal(has, DefaultCapabilities) {
		if len(t.drop) > 0 {
			t.addLabel(DroppedLabel, strings.Join(t.drop, " "))
		}
		return
	}
	info := &mesos.CapabilityInfo{}
	for _, c := range has {
		info.Capabilities = append(info.Capabilities, mesos.CapabilityInfo_Capability(mesos.CapabilityInfo_Capability_value[strings.TrimPrefix(c, "CAP_")]))
	}
	t.linux().BoundingCapabilities = info
	if !slices.Contains(t.add, every) {
		has = slices.DeleteFunc(has, func(c string) bool { return !slices.Contains(t.add, c) })
	}
	if len(has) > 0 {
		t.addLabel(AddedLabel, strings.Join(has, " "))
	}
}
