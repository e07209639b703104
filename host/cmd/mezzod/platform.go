package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
)

// platformOf returns the platform in a program's header, or artifact.Any for a script. It parses the header itself, because
// importing debug/elf and its siblings would link their decompressors and DWARF code into the daemons.
func platformOf(program []byte) (string, error) {
	const elfData, elfABI, elfMachine, machoCPU, peOffset, shortest = 5, 7, 18, 4, 60, 64
	var system, arch string
	le := binary.LittleEndian
	switch {
	case bytes.HasPrefix(program, []byte("#!")):
		return artifact.Any, nil
	case len(program) < shortest:
	case bytes.HasPrefix(program, []byte("\x7fELF")):
		system = map[byte]string{0: "linux", 2: "netbsd", 3: "linux", 9: "freebsd", 12: "openbsd"}[program[elfABI]]
		arch = map[uint16]string{3: "386", 21: "ppc64le", 40: "arm", 62: "amd64", 183: "arm64", 243: "riscv64", 258: "loong64"}[le.Uint16(program[elfMachine:])]
		if program[elfData] == 2 { // big-endian
			arch = map[uint16]string{21: "ppc64", 22: "s390x"}[binary.BigEndian.Uint16(program[elfMachine:])]
		}
	case bytes.HasPrefix(program, []byte("\xcf\xfa\xed\xfe")):
		system, arch = "darwin", map[uint32]string{0x01000007: "amd64", 0x0100000c: "arm64"}[le.Uint32(program[machoCPU:])]
	case bytes.HasPrefix(program, []byte("MZ")):
		if at := int64(le.Uint32(program[peOffset:])); at+6 <= int64(len(program)) && bytes.HasPrefix(program[at:], []byte("PE\x00\x00")) {
			system, arch = "windows", map[uint16]string{0x14c: "386", 0x8664: "amd64", 0xaa64: "arm64"}[le.Uint16(program[at+4:])]
		}
	}
	if system == "" || arch == "" {
		return "", errors.New("it is neither a program for one known platform nor a script that begins with #!")
	}
	return fmt.Sprintf("%s/%s", system, arch), nil
}
