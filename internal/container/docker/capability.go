package docker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// DefaultCapabilities are the capabilities that root needs to install and start software. They only affect a
// container's own files and processes.
var DefaultCapabilities = []string{
	"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_NET_BIND_SERVICE", "CAP_SETFCAP", "CAP_SETGID",
	"CAP_SETPCAP", "CAP_SETUID", "CAP_SYS_CHROOT",
}

// DroppedLabel is a task label that lists capabilities to drop, such as "CAP_MKNOD CAP_NET_RAW". It's for the
// capabilities that an agent grants on top of DefaultCapabilities. A bounding set could drop them too, but policies
// would assume that the task is requesting every capability left in the set.
const DroppedLabel = "dropped_capabilities"

// Capability returns a capability's full name. It accepts both NET_RAW and CAP_NET_RAW.
func Capability(name string) (string, error) {
	full := "CAP_" + strings.TrimPrefix(name, "CAP_")
	if !slices.Contains(kernel.Capabilities, full) {
		return "", fmt.Errorf("unknown capability %.80q; an example is \"NET_RAW\"", name)
	}
	return full, nil
}
