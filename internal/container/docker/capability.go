package docker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// DefaultCapabilities are the capabilities that root needs to install and start software. They only affect a
// container's own files and processes.
var DefaultCapabilities = []string{
	"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_NET_BIND_SERVICE", "CAP_SETFCAP", "CAP_SETGID",
	"CAP_SETPCAP", "CAP_SETUID", "CAP_SYS_CHROOT",
}

// DroppedLabel is a task label that lists capabilities to drop, such as "CAP_MKNOD CAP_NET_RAW". It's for the
// capabilities that an agent grants on top of DefaultCapabilities. A bounding set could drop them too, but it
// would have to name the agent's other additions, and policies would take those for a request.
const DroppedLabel = "dropped_capabilities"

// AddedLabel is a task label that lists the capabilities that cap-add has named. A user other than root gets only these, and only
// those that are also in the task's bounding set.
const AddedLabel = "added_capabilities"

// AuditWrite is the capability that containers have besides DefaultCapabilities, unless their agent withholds it.
const AuditWrite = "CAP_AUDIT_WRITE"

// Requested returns the capabilities that policies must decide about. A bounding set that keeps some of DefaultCapabilities gives a
// task nothing new, so they don't count. With withAdded, they do count if AddedLabel has them.
func Requested(task *mesos.TaskInfo, withAdded bool) (names []string) {
	var added []string
	for _, l := range task.GetLabels().GetLabels() {
		if withAdded && l.GetKey() == AddedLabel {
			added = append(added, strings.Fields(l.GetValue())...)
		}
	}
	linux := task.GetContainer().GetLinuxInfo()
	bounding := slices.DeleteFunc(namesIn(linux.GetBoundingCapabilities()), func(name string) bool {
		return slices.Contains(DefaultCapabilities, name) && !slices.Contains(added, name)
	})
	for _, name := range slices.Concat(namesIn(linux.GetEffectiveCapabilities()), bounding, namesIn(linux.GetCapabilityInfo())) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// namesIn returns the full name of each capability in a set, once.
func namesIn(set *mesos.CapabilityInfo) (names []string) {
	seen := map[mesos.CapabilityInfo_Capability]bool{}
	for _, c := range set.GetCapabilities() {
		if !seen[c] {
			seen[c] = true
			names = append(names, "CAP_"+c.String())
		}
	}
	return names
}

// Capability returns a capability's full name. It accepts both NET_RAW and CAP_NET_RAW.
func Capability(name string) (string, error) {
	full := "CAP_" + strings.TrimPrefix(name, "CAP_")
	if !slices.Contains(kernel.Capabilities, full) {
		return "", fmt.Errorf("unknown capability %.80q; an example is \"NET_RAW\"", name)
	}
	return full, nil
}
