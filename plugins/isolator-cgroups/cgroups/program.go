//go:build linux

package cgroups

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/bpf"
)

// In version 2, a small BPF program decides about devices. The kernel runs it each time that a process of the cgroup opens
// or makes a device file. The program stays until the cgroup is removed, even if this plugin ends.

// instruction is one instruction of a BPF program, as the kernel expects it.
type instruction struct {
	Code      uint8
	Registers uint8 // the source in the upper half, the destination in the lower one
	Offset    int16
	Value     int32
}

// The registers of the program. The kernel passes the request in r1 and reads the answer from r0.
const (
	answer  = 0
	request = 1 // and scratch, once the request is read
	kind    = 2
	access  = 3
	major   = 4
	minor   = 5
)

// load reads a 32-bit field of the request, which has the access and the type, the major number and the minor number.
func load(register uint8, offset int16) instruction {
	return instruction{Code: unix.BPF_LDX | unix.BPF_MEM | unix.BPF_W, Registers: request<<4 | register, Offset: offset}
}

func compute(operation, register uint8, value int32) instruction {
	return instruction{Code: unix.BPF_ALU64 | operation | unix.BPF_K, Registers: register, Value: value}
}

// unless skips instructions if the register has another value.
func unless(register uint8, value int32) instruction {
	return instruction{Code: unix.BPF_JMP | unix.BPF_JNE | unix.BPF_K, Registers: register, Value: value}
}

var exit = instruction{Code: unix.BPF_JMP | unix.BPF_EXIT}

// compile returns a program that allows what one of the rules allows.
func compile(rules []rule) []instruction {
	const typeBits = 16
	program := []instruction{
		load(kind, 0), compute(unix.BPF_AND, kind, 1<<typeBits-1),
		load(access, 0), compute(unix.BPF_RSH, access, typeBits),
		load(major, 4), load(minor, 8),
	}
	for _, r := range rules {
		program = append(program, r.compile()...)
	}
	return append(program, compute(unix.BPF_MOV, answer, 0), exit)
}

// compile returns instructions that allow the request if the rule does, and otherwise continue after the last one.
func (r rule) compile() []instruction {
	kinds := map[byte]int32{'b': unix.BPF_DEVCG_DEV_BLOCK, 'c': unix.BPF_DEVCG_DEV_CHAR}
	block := []instruction{unless(kind, kinds[r.kind])}
	if r.major != anyNumber {
		block = append(block, unless(major, int32(r.major))) //nolint:gosec // the kernel has 12 bits for it
	}
	if r.minor != anyNumber {
		block = append(block, unless(minor, int32(r.minor))) //nolint:gosec // the kernel has 20 bits for it
	}
	const all = unix.BPF_DEVCG_ACC_MKNOD | unix.BPF_DEVCG_ACC_READ | unix.BPF_DEVCG_ACC_WRITE
	block = append(block, // does the request ask for anything else?
		instruction{Code: unix.BPF_ALU64 | unix.BPF_MOV | unix.BPF_X, Registers: access<<4 | request},
		compute(unix.BPF_AND, request, all&^r.allows()), unless(request, 0),
		compute(unix.BPF_MOV, answer, 1), exit)
	for i := range block {
		if block[i].Code == unix.BPF_JMP|unix.BPF_JNE|unix.BPF_K {
			block[i].Offset = int16(len(block) - i - 1) //nolint:gosec // a block has 10 instructions
		}
	}
	return block
}

// loadProgram passes a program to the kernel, which verifies it.
func loadProgram(program []instruction) (*os.File, error) {
	license := []byte("GPL\x00") // only matters for functions that the program could call
	var pinner runtime.Pinner
	defer pinner.Unpin()
	pinner.Pin(&program[0])
	pinner.Pin(&license[0])
	attributes := struct {
		kind, count   uint32
		code, license uint64
	}{
		kind: unix.BPF_PROG_TYPE_CGROUP_DEVICE, count: uint32(len(program)), //nolint:gosec // a plan has at most 1,000 devices
		code: uint64(uintptr(unsafe.Pointer(&program[0]))), license: uint64(uintptr(unsafe.Pointer(&license[0]))),
	}
	fd, err := bpf.Call(unix.BPF_PROG_LOAD, &attributes)
	if errors.Is(err, unix.EPERM) { // before Linux 5.11, programs count as locked memory
		_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY})
		fd, err = bpf.Call(unix.BPF_PROG_LOAD, &attributes)
	}
	if err != nil {
		return nil, fmt.Errorf("load a BPF program that controls devices: %w", err)
	}
	return os.NewFile(fd, "device program"), nil
}

// attach makes a program decide which devices a cgroup can use. The programs of its parents must allow them, too.
func attach(program *os.File, folder string) error {
	cgroup, err := os.Open(folder)
	if err != nil {
		return err
	}
	defer cgroup.Close()
	attributes := struct{ cgroup, program, kind, flags, replaced uint32 }{
		uint32(cgroup.Fd()), uint32(program.Fd()), unix.BPF_CGROUP_DEVICE, unix.BPF_F_ALLOW_MULTI, 0, //nolint:gosec // file descriptors are small
	}
	if _, err := bpf.Call(unix.BPF_PROG_ATTACH, &attributes); err != nil {
		return fmt.Errorf("control the devices of cgroup %s: %w", folder, err)
	}
	return nil
}
