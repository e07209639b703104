package jobproto

import (
	"strconv"
	"strings"
)

const (
	// OwnerLabel is the prefix of a task label. The rest of the key is the container_path of a secret or a volume, and
	// the value is the UID:GID that will own the files there.
	OwnerLabel = "file_owner:"
	// OwnerOption, followed by UID:GID, is the mount option that the agent uses to pass the owner to the runtime.
	OwnerOption = "x-owner="
)

// ParseOwner parses UID:GID, and returns nil if the text is invalid. The IDs are limited to 16 bits, so that they fit in a user namespace.
func ParseOwner(text string) []uint32 {
	user, group, _ := strings.Cut(text, ":")
	uid, uidErr := strconv.ParseUint(user, 10, 16)
	gid, gidErr := strconv.ParseUint(group, 10, 16)
	if uidErr != nil || gidErr != nil {
		return nil
	}
	return []uint32{uint32(uid), uint32(gid)}
}

// CutOwner removes OwnerOption from a mount's options, and returns its UID and GID. If the option is missing or invalid, owner is nil.
func CutOwner(options []string) (owner []uint32, rest []string) {
	for _, option := range options {
		if text, found := strings.CutPrefix(option, OwnerOption); found {
			owner = ParseOwner(text)
		} else {
			rest = append(rest, option)
		}
	}
	return owner, rest
}
