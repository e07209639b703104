package initproto

import "hash/crc32"

// RecordLen is the length of each record in a status file.
const RecordLen = 16

// StatusLen is the maximum length of a status file: four records from mezzo-init, and three from the agent if
// mezzo-init was killed.
const StatusLen = 7 * RecordLen

// ieee is a copy, because for the original, package crc32 would build 8 KiB of faster tables in every mezzo-init.
var ieee = *crc32.IEEETable

// Kind is the type of a record in a status file.
type Kind byte

const (
	// Released says that mezzo-init has read Go and is about to start the command. Its value isn't used.
	Released Kind = 1
	// Spawned says that the command was started. The value is its process id in mezzo-init's pid namespace. A visitor writes
	// it again with 0 before the id can be reused.
	Spawned Kind = 2
	// Exited says that the command has ended. The value is its raw wait status, or on Windows its exit code.
	Exited Kind = 3
	// Killed says that the agent is about to kill the container. Its value isn't used.
	Killed Kind = 4
	// Reaped says that the command has ended and its process group was killed, so its id may be reused. mezzo-init writes it
	// if the container has no pid namespace, because Exited can come much later. A host writes it for a guest whose
	// other processes are using their grace period. Its value isn't used.
	Reaped Kind = 5
	// InputEnded says that mezzo-init no longer has the handle of the command's input. It's only for Windows. Its value isn't used.
	InputEnded Kind = 6
)

// AppendRecord appends a record: "MZ", version, kind, four bytes of zeros, the value and a checksum.
func AppendRecord(dst []byte, kind Kind, value uint32) []byte {
	start := len(dst)
	dst = append(dst, 'M', 'Z', StatusVersion, byte(kind), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
	b := dst[start:]
	putUint32(b[8:], value)
	putUint32(b[12:], crc32.Checksum(b[:12], &ieee))
	return dst
}

// Status is the content of a status file.
type Status struct {
	Released   bool
	Pid        int // of the command, in mezzo-init's pid namespace; 0 if there is none
	Reaped     bool
	Killed     bool
	Exited     bool
	InputEnded bool
	// WaitStatus is the command's raw wait status. It's valid only if Exited is true.
	WaitStatus int
	// Newer says that a newer release wrote the file, so the rest can't be read. Released is true then, because no record is
	// written before the command is released.
	Newer bool
}

// ParseStatus reads the records of a status file. It stops at a record that is incomplete or has a wrong checksum.
func ParseStatus(b []byte) Status {
	var s Status
	for ; len(b) >= RecordLen && b[0] == 'M' && b[1] == 'Z'; b = b[RecordLen:] {
		if b[2] > StatusVersion {
			s.Released, s.Newer = true, true
			break
		}
		if getUint32(b[12:]) != crc32.Checksum(b[:12], &ieee) {
			break
		}
		value := getUint32(b[8:])
		switch Kind(b[3]) {
		case Released:
			s.Released = true
		case Spawned:
			s.Pid = int(value)
		case Reaped:
			s.Reaped = true
		case InputEnded:
			s.InputEnded = true
		case Killed:
			s.Killed = true
		case Exited:
			s.Exited, s.WaitStatus = true, int(value)
		}
	}
	return s
}

func getUint32(b []byte) uint32 {
	return uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
}
