//go:build linux

package linux

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"unsafe"

	filter "github.com/elastic/go-seccomp-bpf"
	"github.com/elastic/go-seccomp-bpf/arch"
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// maxPrograms limits what tasks can fill the cache with by asking for different capabilities.
const maxPrograms = 64

// compile returns the program for a profile in JSON. It keeps the programs, because compiling one takes longer than starting a container.
func (s *system) compile(text string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if program, ok := s.programs[text]; ok || text == "" {
		return program, nil
	}
	var profile specs.LinuxSeccomp
	var program string
	err := json.Unmarshal([]byte(text), &profile)
	if err == nil {
		program, err = compileProfile(&profile)
	}
	if err != nil {
		return "", fmt.Errorf("seccomp profile: %w", err)
	}
	if len(s.programs) >= maxPrograms {
		clear(s.programs)
	}
	s.programs[text] = program
	return program, nil
}

// undecided stands for what happens to calls that no rule matches. Profiles can't use this action.
const undecided = filter.ActionTrace

// noSuchCall fails a call as if the kernel didn't have it.
const noSuchCall = filter.ActionErrno | filter.Action(unix.ENOSYS)

// compileProfile translates a profile into instructions for the kernel. Rules with conditions come first, and then the first rule that
// matches a call decides. Calls that this architecture doesn't have are left out.
func compileProfile(profile *specs.LinuxSeccomp) (string, error) {
	otherwise, err := actionOf(profile.DefaultAction, profile.DefaultErrnoRet)
	if err != nil {
		return "", err
	}
	native, err := arch.GetInfo("")
	if err != nil {
		return "", err
	}
	calls, err := callsOf(profile.Syscalls, native, otherwise)
	if err != nil {
		return "", err
	}
	foreign := otherwise // for the calls of other architectures, which no rule covers
	if foreign == filter.ActionAllow || foreign == filter.ActionLog {
		foreign = noSuchCall
	}
	const number, architecture, size = 0, 4, 4 // in the kernel's struct seccomp_data
	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: architecture, Size: size},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(native.ID), SkipTrue: 1},
		bpf.RetConstant{Val: uint32(foreign)},
		bpf.LoadAbsolute{Off: number, Size: size},
	}
	raw, err := bpf.Assemble(append(program, search(spansOf(calls, native, otherwise))...))
	if err != nil {
		return "", err
	}
	return string(unsafe.Slice((*byte)(unsafe.Pointer(&raw[0])), len(raw)*int(unsafe.Sizeof(raw[0])))), nil
}

// verdict is what a profile says about a call: the first of the conditions that holds decides, and the action if none does.
type verdict struct {
	conditions []bpf.Instruction
	action     filter.Action
}

// callsOf returns what rules say about calls, by their numbers.
func callsOf(rules []specs.LinuxSyscall, native *arch.Info, otherwise filter.Action) (map[int]*verdict, error) {
	calls := map[int]*verdict{}
	for _, rule := range rules {
		action, err := actionOf(rule.Action, rule.ErrnoRet)
		if err != nil {
			return nil, err
		}
		conditions, err := conditionsOf(rule.Args)
		if err != nil {
			return nil, err
		}
		for _, name := range rule.Names {
			number, known := native.SyscallNames[name]
			if !known {
				continue
			}
			v := calls[number]
			if v == nil {
				v = &verdict{action: undecided}
				calls[number] = v
			}
			if len(conditions) == 0 {
				if v.action == undecided {
					v.action = action
				}
				continue
			}
			part, err := assemble(action, name, conditions)
			if err != nil {
				return nil, err
			}
			v.conditions = append(v.conditions, part...)
		}
	}
	for _, v := range calls {
		if v.action == undecided {
			v.action = otherwise
		}
	}
	return calls, nil
}

// assemble returns instructions that return the action for a call if the conditions hold, and go on with the next instruction otherwise.
// After a condition that doesn't hold, the library's programs have lost the number of the call, so each part contains only one call and
// begins by loading the number again.
func assemble(action filter.Action, name string, conditions filter.ArgumentConditions) ([]bpf.Instruction, error) {
	one := filter.NameWithConditions{Name: name, Conditions: conditions}
	policy := filter.Policy{DefaultAction: undecided, Syscalls: []filter.SyscallGroup{{Action: action, NamesWithCondtions: []filter.NameWithConditions{one}}}}
	part, err := policy.Assemble()
	if err != nil {
		return nil, err
	}
	return part[:len(part)-1], nil // without returning undecided
}

// span is a range of calls with the same verdict, up to the next span.
type span struct {
	first uint32
	verdict
}

// spansOf returns the verdicts about all numbers, in order.
func spansOf(calls map[int]*verdict, native *arch.Info, otherwise filter.Action) []span {
	var spans []span
	add := func(first int, v verdict) {
		if n := len(spans); n > 0 && len(v.conditions)+len(spans[n-1].conditions) == 0 && spans[n-1].action == v.action {
			return
		}
		spans = append(spans, span{uint32(first), v}) //nolint:gosec // numbers of calls
	}
	next := 0
	for _, number := range slices.Sorted(maps.Keys(calls)) {
		if number > next {
			add(next, verdict{action: otherwise})
		}
		add(number, *calls[number])
		next = number + 1
	}
	add(next, verdict{action: otherwise})
	if native.ID == arch.X86_64.ID { // programs for x32 have other numbers for the same calls
		add(arch.X32.SeccompMask, verdict{action: noSuchCall})
	}
	return spans
}

// search returns instructions that find a call's span in a few steps. When a profile is loaded, the kernel tries all calls, which takes
// milliseconds if it has to compare each with hundreds of numbers.
func search(spans []span) []bpf.Instruction {
	if len(spans) == 1 {
		return append(slices.Clip(spans[0].conditions), bpf.RetConstant{Val: uint32(spans[0].action)})
	}
	middle := len(spans) / 2
	lower, upper := search(spans[:middle]), search(spans[middle:])
	// A conditional jump can't skip many instructions.
	program := []bpf.Instruction{
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: spans[middle].first, SkipFalse: 1},
		bpf.Jump{Skip: uint32(len(lower))}, //nolint:gosec // the kernel accepts 4096 instructions
	}
	return slices.Concat(program, lower, upper)
}

func actionOf(a specs.LinuxSeccompAction, number *uint) (filter.Action, error) {
	switch a {
	case specs.ActAllow:
		return filter.ActionAllow, nil
	case specs.ActLog:
		return filter.ActionLog, nil
	case specs.ActTrap:
		return filter.ActionTrap, nil
	case specs.ActKill, specs.ActKillThread:
		return filter.ActionKillThread, nil
	case specs.ActKillProcess:
		return filter.ActionKillProcess, nil
	case specs.ActErrno:
		errno := uint(unix.EPERM)
		if number != nil {
			errno = *number & unix.SECCOMP_RET_DATA
		}
		return filter.ActionErrno | filter.Action(errno), nil //nolint:gosec // 16 bits
	default:
		return 0, fmt.Errorf("the action %s is not supported", a)
	}
}

var operations = map[specs.LinuxSeccompOperator]filter.Operation{
	specs.OpNotEqual: filter.NotEqual, specs.OpLessThan: filter.LessThan, specs.OpLessEqual: filter.LessOrEqual,
	specs.OpEqualTo: filter.Equal, specs.OpGreaterEqual: filter.GreaterOrEqual, specs.OpGreaterThan: filter.GreaterThan,
}

// conditionsOf translates conditions about a call's arguments. All of them must hold.
func conditionsOf(args []specs.LinuxSeccompArg) (filter.ArgumentConditions, error) {
	var out filter.ArgumentConditions
	for _, a := range args {
		if a.Op != specs.OpMaskedEqual {
			operation, ok := operations[a.Op]
			if !ok {
				return nil, fmt.Errorf("the operator %s is not supported", a.Op)
			}
			out = append(out, filter.Condition{Argument: uint32(a.Index), Operation: operation, Value: a.Value}) //nolint:gosec // the library checks it
			continue
		}
		// The bits in Value must be those of ValueTwo.
		if clear := a.Value &^ a.ValueTwo; clear != 0 {
			out = append(out, filter.Condition{Argument: uint32(a.Index), Operation: filter.BitsNotSet, Value: clear}) //nolint:gosec // as above
		}
		for bit := uint64(1); bit != 0; bit <<= 1 {
			if a.Value&a.ValueTwo&bit != 0 {
				out = append(out, filter.Condition{Argument: uint32(a.Index), Operation: filter.BitsSet, Value: bit}) //nolint:gosec // as above
			}
		}
	}
	return out, nil
}
