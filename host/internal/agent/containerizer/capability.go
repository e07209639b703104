package containerizer

import (
	"fmt"
	"slices"
	"strings"
)

// Capabilities lists Linux's capabilities by number.
var Capabilities = []string{
	"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_SETGID",
	"CAP_SETUID", "CAP_SETPCAP", "CAP_LINUX_IMMUTABLE", "CAP_NET_BIND_SERVICE", "CAP_NET_BROADCAST", "CAP_NET_ADMIN",
	"CAP_NET_RAW", "CAP_IPC_LOCK", "CAP_IPC_OWNER", "CAP_SYS_MODULE", "CAP_SYS_RAWIO", "CAP_SYS_CHROOT",
	"CAP_SYS_PTRACE", "CAP_SYS_PACCT", "CAP_SYS_ADMIN", "CAP_SYS_BOOT", "CAP_SYS_NICE", "CAP_SYS_RESOURCE",
	"CAP_SYS_TIME", "CAP_SYS_TTY_CONFIG", "CAP_MKNOD", "CAP_LEASE", "CAP_AUDIT_WRITE", "CAP_AUDIT_CONTROL",
	"CAP_SETFCAP", "CAP_MAC_OVERRIDE", "CAP_MAC_ADMIN", "CAP_SYSLOG", "CAP_WAKE_ALARM", "CAP_BLOCK_SUSPEND",
	"CAP_AUDIT_READ", "CAP_PERFMON", "CAP_BPF", "CAP_CHECKPOINT_RESTORE",
}

// DefaultCapabilities are those that root needs to install and start software. They don't reach beyond a container's own files and
// processes.
var DefaultCapabilities = []string{
	"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_NET_BIND_SERVICE", "CAP_SETFCAP", "CAP_SETGID",
	"CAP_SETPCAP", "CAP_SETUID", "CAP_SYS_CHROOT",
}

// DroppedLabel is a task's label with capabilities that it doesn't want among those that an agent adds to DefaultCapabilities, such as
// "CAP_MKNOD CAP_NET_RAW". A bounding set could say that, too, but policies would take it as a request for all the others.
const DroppedLabel = "dropped_capabilities"

// Capability returns the whole name of a capability such as NET_RAW or CAP_NET_RAW.
func Capability(name string) (string, error) {
	full := "CAP_" + strings.TrimPrefix(name, "CAP_")
	if !slices.Contains(Capabilities, full) {
		return "", fmt.Errorf("unknown capability %.80q; an example is \"NET_RAW\"", name)
	}
	return full, nil
}
