package jobproto

import (
	"strconv"
	"strings"
)

const (
	// OwnerLabel plus a container_path is a label key. The label sets the owner (UID:GID) of the secret or the volume's files at that path.
	OwnerLabel = "file_owner:"
	// OwnerOption, followed by UID:GID, is the mount option that the agent uses to pass the owner to the runtime.
	OwnerOption = "x-owner="
)

// ParseOwner returns the two IDs in UID:GID, or nil if the text is invalid. The IDs must fit into a user namespace.
func ParseOwner(text string) []uint32 {
	user, group, _ := strings.Cut(text, ":")
	uid, uidErr := strconv.ParseUint(user, 10, 16)
	gid, gidErr := strconv.ParseUint(group, 10, 16)
	if uidErr != nil || gidErr != nil {
		return nil
	}
	return []uint32{uint32(uid), uint32(gid)}
}

// CutOwner returns the IDs in a mount's OwnerOption, or nil, and the other options.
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
