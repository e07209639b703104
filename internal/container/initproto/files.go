//go:build unix

package initproto

import "syscall"

// FilesLen is how many bytes of ancillary data the descriptors of a message can need.
const FilesLen = 16 + 8*MaxFiles

// ParseFiles returns the descriptors in the ancillary data of a message. The caller has to close them.
func ParseFiles(ancillary []byte) (all []int) {
	messages, _ := syscall.ParseSocketControlMessage(ancillary)
	for i := range messages {
		fds, _ := syscall.ParseUnixRights(&messages[i])
		all = append(all, fds...)
	}
	return all
}
