package winjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Command is a process to start. os/exec can't start one in a job, and one that is added later can get lost or get away.
type Command struct {
	Path, Line, Dir string
	// Env may have a name several times, in any case. The last one counts.
	Env []string
	// Handles are stdin, stdout, stderr, and whatever else the process inherits. They have the same numbers there.
	Handles []windows.Handle
	// Jobs are those that the process is in from its start, the outermost first.
	Jobs []Job
	// Flags are those of CreateProcess.
	Flags uint32
	// Desktop is the Name of the process's Desktop, which its console and its children are on, too.
	Desktop string
}

// Process is a process that was started or found. Only a started one has its first Thread.
type Process struct {
	ID             int
	Handle, Thread windows.Handle
}

// Start starts the process.
func (c Command) Start() (*Process, error) {
	if strings.Contains(c.Path+c.Line+c.Dir+strings.Join(c.Env, ""), "\x00") {
		return nil, errors.New("the command or its environment contains a zero byte")
	}
	attributes, err := windows.NewProcThreadAttributeList(2)
	if err != nil {
		return nil, err
	}
	defer attributes.Delete()
	// Go also lists the handles for each process that it starts, so no other one inherits these.
	handles := slices.Compact(slices.Sorted(slices.Values(c.Handles)))
	for _, h := range handles {
		err = cmp.Or(err, windows.SetHandleInformation(h, windows.HANDLE_FLAG_INHERIT, windows.HANDLE_FLAG_INHERIT))
	}
	const jobList = 0x2000d
	if err = cmp.Or(err, addList(attributes, windows.PROC_THREAD_ATTRIBUTE_HANDLE_LIST, handles), addList(attributes, jobList, c.Jobs)); err != nil {
		return nil, err
	}
	start := &windows.StartupInfoEx{ProcThreadAttributeList: attributes.List()}
	start.Cb, start.Flags = uint32(unsafe.Sizeof(*start)), windows.STARTF_USESTDHANDLES
	start.StdInput, start.StdOutput, start.StdErr = c.Handles[0], c.Handles[1], c.Handles[2]
	if c.Desktop != "" {
		start.Desktop = windows.StringToUTF16Ptr(c.Desktop)
	}
	var made windows.ProcessInformation
	err = windows.CreateProcess(windows.StringToUTF16Ptr(c.Path), windows.StringToUTF16Ptr(c.Line), nil, nil, true,
		c.Flags|windows.CREATE_UNICODE_ENVIRONMENT|windows.EXTENDED_STARTUPINFO_PRESENT,
		environmentBlock(c.Env), windows.StringToUTF16Ptr(c.Dir), &start.StartupInfo, &made)
	if err != nil {
		return nil, err
	}
	return &Process{ID: int(made.ProcessId), Handle: made.Process, Thread: made.Thread}, nil
}

func addList[T ~uintptr](to *windows.ProcThreadAttributeListContainer, attribute uintptr, list []T) error {
	if len(list) == 0 {
		return nil
	}
	return to.Update(attribute, unsafe.Pointer(&list[0]), uintptr(len(list))*unsafe.Sizeof(list[0]))
}

// environmentBlock sorts variables by name, as Windows demands.
func environmentBlock(env []string) *uint16 {
	byName := map[string]string{}
	for _, v := range env {
		name, _, _ := strings.Cut(v, "=")
		byName[strings.ToUpper(name)] = v
	}
	var sorted []string
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		sorted = append(sorted, byName[name])
	}
	return &utf16.Encode([]rune(strings.Join(sorted, "\x00") + "\x00\x00"))[0]
}

// Find opens a process. It returns nil if none is running with that id, or if it's somebody else's.
func Find(pid int) (*Process, error) {
	h, err := windows.OpenProcess(windows.SYNCHRONIZE|windows.PROCESS_QUERY_LIMITED_INFORMATION|windows.PROCESS_DUP_HANDLE, false, uint32(pid))
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) || errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("open process %d: %w", pid, err)
	}
	if state, _ := windows.WaitForSingleObject(h, 0); state == windows.WAIT_OBJECT_0 {
		return nil, windows.CloseHandle(h)
	}
	return &Process{ID: pid, Handle: h}, nil
}

// Started returns when the process was started. A later process with the same id has another time.
func (p *Process) Started() uint64 {
	var created, other windows.Filetime
	_ = windows.GetProcessTimes(p.Handle, &created, &other, &other, &other) // the handle has the right to ask
	return uint64(created.Nanoseconds())
}

// Wait returns the exit code once the process has ended, or an error once ctx has.
func (p *Process) Wait(ctx context.Context) (code uint32, err error) {
	const atATime = 250 // ms
	for ctx.Err() == nil {
		if state, err := windows.WaitForSingleObject(p.Handle, atATime); err != nil || state == windows.WAIT_OBJECT_0 {
			err = cmp.Or(err, windows.GetExitCodeProcess(p.Handle, &code))
			return code, err
		}
	}
	return 0, ctx.Err()
}

// Borrow returns a copy of one of the process's handles.
func (p *Process) Borrow(theirs windows.Handle) (ours windows.Handle, err error) {
	err = windows.DuplicateHandle(p.Handle, theirs, windows.CurrentProcess(), &ours, 0, false, windows.DUPLICATE_SAME_ACCESS)
	return ours, err
}

// Close closes the handles. The process keeps running.
func (p *Process) Close() {
	_ = windows.CloseHandle(p.Handle)
	if p.Thread != 0 {
		_ = windows.CloseHandle(p.Thread)
	}
}

// PassOnInterrupts lets the children of this process get Ctrl-C. They would inherit it if this one was started to ignore that.
func PassOnInterrupts() { _, _, _ = setHandler.Call(0, 0) }

// Interrupt presses Ctrl-C in the console of a process. The caller must have no console, and stays attached to that one.
func Interrupt(pid uint32) error {
	if ok, _, err := attachConsole.Call(uintptr(pid)); ok == 0 {
		return err
	}
	_, _, _ = setHandler.Call(0, 1) // or it would end this process, too
	return windows.GenerateConsoleCtrlEvent(windows.CTRL_C_EVENT, 0)
}
