package winjob

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// The functions that x/sys lacks.
var (
	kernel32      = windows.NewLazySystemDLL("kernel32.dll")
	openJobObject = kernel32.NewProc("OpenJobObjectW")
	memoryInfo    = kernel32.NewProc("K32GetProcessMemoryInfo")
	attachConsole = kernel32.NewProc("AttachConsole")
	setHandler    = kernel32.NewProc("SetConsoleCtrlHandler")
)

// Job is the handle of a job object. No process can leave the job, and all end when its last handle is closed.
type Job windows.Handle

// Killed is the exit code of the processes that Kill ends. It's what a shell reports for SIGKILL.
const Killed = 128 + 9

// New makes a job. With a name, others can Open it.
func New(name string) (Job, error) {
	var named *uint16
	if name != "" {
		named = windows.StringToUTF16Ptr(name)
	}
	h, err := windows.CreateJobObject(nil, named)
	if err != nil {
		return 0, fmt.Errorf("make a job object: %w", err)
	}
	if err := Job(h).LimitMemory(0); err != nil {
		return 0, errors.Join(err, windows.CloseHandle(h))
	}
	return Job(h), nil
}

// Open opens a job. It returns fs.ErrNotExist if nobody holds one with that name.
func Open(name string) (Job, error) {
	const allAccess = 0x1f001f
	h, _, err := openJobObject.Call(allAccess, 0, uintptr(unsafe.Pointer(windows.StringToUTF16Ptr(name))))
	if h == 0 {
		return 0, fmt.Errorf("open the job object %s: %w", name, err)
	}
	return Job(h), nil
}

// Close closes the handle.
func (j Job) Close() { _ = windows.CloseHandle(windows.Handle(j)) }

// Kill ends all processes. It doesn't wait.
func (j Job) Kill() error { return windows.TerminateJobObject(windows.Handle(j), Killed) }

// End ends all processes and waits until they're gone. It gives up on one that hangs in a driver.
func (j Job) End() {
	_ = j.Kill()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if a, err := query[accounting](j, windows.JobObjectBasicAccountingInformation); err != nil || a.active == 0 {
			return
		}
	}
}

// LimitMemory makes allocations fail once the processes have committed this much together. 0 is no limit.
func (j Job) LimitMemory(size uint64) error {
	l := &windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{JobMemoryLimit: uintptr(size)}
	l.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | windows.JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION
	if size > 0 {
		l.BasicLimitInformation.LimitFlags |= windows.JOB_OBJECT_LIMIT_JOB_MEMORY
	}
	return os.NewSyscallError("limit a job object's memory", set(j, windows.JobObjectExtendedLimitInformation, l))
}

// cpuRate is JOBOBJECT_CPU_RATE_CONTROL_INFORMATION.
type cpuRate struct{ flags, rate uint32 }

// wholeMachine is the rate of all processors together.
const wholeMachine = 10_000

func processors() float64 {
	return float64(windows.GetActiveProcessorCount(windows.ALL_PROCESSOR_GROUPS))
}

// LimitCPUs caps the processes' CPU time, even if the machine is idle. 0 is no limit.
func (j Job) LimitCPUs(cpus float64) error {
	const enable, hardCap = 1, 4
	rate := min(math.Ceil(cpus*wholeMachine/processors()), wholeMachine)
	err := set(j, windows.JobObjectCpuRateControlInformation, &cpuRate{enable | hardCap, cmp.Or(uint32(rate), wholeMachine)})
	return os.NewSyscallError("limit a job object's CPUs", err)
}

// accounting is JOBOBJECT_BASIC_ACCOUNTING_INFORMATION.
type accounting struct {
	user, kernel, _, _ time.Duration // in units of 100 ns
	_, _, active, _    uint32
}

// processList is JOBOBJECT_BASIC_PROCESS_ID_LIST.
type processList struct {
	_, listed uint32
	ids       [4096]uintptr
}

// Usage is what a job uses, and may use.
type Usage struct {
	Processes    uint32
	User, System time.Duration
	WorkingSets  uint64
	// The limits are 0 if there are none.
	CPULimit    float64
	MemoryLimit uint64
}

// Usage measures the job.
func (j Job) Usage() (Usage, error) {
	a, accountingErr := query[accounting](j, windows.JobObjectBasicAccountingInformation)
	limits, limitsErr := query[windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION](j, windows.JobObjectExtendedLimitInformation)
	cpu, cpuErr := query[cpuRate](j, windows.JobObjectCpuRateControlInformation)
	u := Usage{
		Processes: a.active, User: 100 * a.user, System: 100 * a.kernel,
		CPULimit: float64(cpu.rate) * processors() / wholeMachine, MemoryLimit: uint64(limits.JobMemoryLimit),
	}
	list, _ := query[processList](j, windows.JobObjectBasicProcessIdList) // if there are too many, it has those that fit
	for _, pid := range list.ids[:list.listed] {
		u.WorkingSets += workingSet(uint32(pid))
	}
	return u, cmp.Or(accountingErr, limitsErr, cpuErr)
}

// workingSet returns how many bytes a process has in memory, or 0 if it has ended.
func workingSet(pid uint32) uint64 {
	h, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, pid)
	if err != nil {
		return 0
	}
	defer windows.CloseHandle(h)
	var counters struct { // PROCESS_MEMORY_COUNTERS
		_          [2]uint32
		_, current uintptr
		_          [6]uintptr
	}
	_, _, _ = memoryInfo.Call(uintptr(h), uintptr(unsafe.Pointer(&counters)), unsafe.Sizeof(counters))
	return uint64(counters.current)
}

// x/sys takes the addresses for set and query as numbers, so the values are pinned: a stack may move.

func set[T any](j Job, class uint32, v *T) error {
	var pinned runtime.Pinner
	pinned.Pin(v)
	defer pinned.Unpin()
	_, err := windows.SetInformationJobObject(windows.Handle(j), class, uintptr(unsafe.Pointer(v)), uint32(unsafe.Sizeof(*v)))
	return err
}

func query[T any](j Job, class int32) (*T, error) {
	var pinned runtime.Pinner
	v := new(T)
	pinned.Pin(v)
	defer pinned.Unpin()
	return v, windows.QueryInformationJobObject(windows.Handle(j), class, uintptr(unsafe.Pointer(v)), uint32(unsafe.Sizeof(*v)), nil)
}
