//go:build windows

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// actArg makes this program a task, or a part of one. What it does follows.
const actArg = "act"

var self, _ = os.Executable()

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == actArg {
		act(os.Args[2], os.Args[3:])
		return
	}
	os.Exit(m.Run())
}

func act(what string, args []string) {
	switch what {
	case "args":
		_ = json.NewEncoder(os.Stdout).Encode(args)
	case "exit":
		code, _ := strconv.ParseUint(args[0], 0, 32)
		windows.ExitProcess(uint32(code))
	case "cat":
		_, _ = io.Copy(os.Stdout, os.Stdin)
	case "fill":
		fmt.Print(strings.Repeat("0123456789abcde\n", 100_000))
	case "wait": // for a file, and then exit with 3
		fmt.Println(os.Getpid())
		for ; !cluster.Exists(args[0]); time.Sleep(50 * time.Millisecond) {
		}
		os.Exit(3)
	case "polite", "stubborn":
		interrupts := make(chan os.Signal, 1)
		signal.Notify(interrupts, os.Interrupt)
		fmt.Println(os.Getpid())
		for range interrupts {
			if fmt.Println("interrupted"); what == "polite" {
				return
			}
		}
	case "orphan": // leave a process behind that has neither parent nor console
		cmd := exec.Command(self, actArg, "stubborn")
		cmd.Stdout, cmd.SysProcAttr = os.Stdout, &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.CREATE_NEW_PROCESS_GROUP}
		_ = cmd.Start()
	case "serve": // the files of the sandbox
		_ = http.ListenAndServe(args[0], http.FileServer(http.Dir(".")))
	case "greed":
		cluster.Greed()
	case "msys":
		printLikeMSYS(args[0])
	case "relay":
		relay(args[0])
	case "heap": // and then what follows
		if printHeap(); len(args) > 0 {
			act(args[0], args[1:])
		}
	case "limits":
		printLimits()
	}
}

// printLimits prints what the process's own job object allows: whether CPU time has a hard cap, the cap in hundredths of a
// percent of the machine, whether memory is limited, and to how many MB.
func printLimits() {
	query := windows.NewLazySystemDLL("kernel32.dll").NewProc("QueryInformationJobObject")
	var cpu struct{ flags, rate uint32 }
	var mem windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	_, _, _ = query.Call(0, windows.JobObjectCpuRateControlInformation, uintptr(unsafe.Pointer(&cpu)), unsafe.Sizeof(cpu), 0)
	_, _, _ = query.Call(0, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&mem)), unsafe.Sizeof(mem), 0)
	const enabledHardCap = 1 | 4
	fmt.Println(cpu.flags == enabledHardCap, cpu.rate, mem.BasicLimitInformation.LimitFlags&windows.JOB_OBJECT_LIMIT_JOB_MEMORY != 0, mem.JobMemoryLimit>>20)
}

// roomy gives a task enough memory for a few Go programs.
var roomy = cluster.Resources(cluster.Scalar("cpus", 0.25), cluster.Scalar("mem", 256))

// actor returns a task that runs this program.
func actor(id string, what ...string) *mesos.TaskInfo {
	return cluster.Program(id, append([]string{self, actArg}, what...), roomy)
}

// acting returns a line for cmd.exe that runs this program.
func acting(what string) string { return fmt.Sprintf(`"%s" %s %s`, self, actArg, what) }

// rig is an agent with a framework.
type rig struct {
	*cluster.Framework
	c *cluster.Cluster
	a *cluster.Agent
}

func start(t *testing.T, s cluster.Site) rig {
	t.Helper()
	c := cluster.Start(t, s)
	return rig{c.Subscribe(), c, c.Agent}
}

func (r rig) launch(tasks ...*mesos.TaskInfo) {
	r.T.Helper()
	var cpus float64
	for _, t := range tasks {
		cpus += t.GetResources()[0].GetScalar().GetValue()
	}
	if err := r.Accept(r.OfferWith(cluster.Scalar("cpus", cpus), cluster.Scalar("mem", 256*float64(len(tasks)))), tasks...); err != nil {
		r.T.Fatal(err)
	}
}

// finish runs a task that must succeed, and returns what it has printed.
func (r rig) finish(task *mesos.TaskInfo) string {
	r.T.Helper()
	r.launch(task)
	r.End(task.GetTaskId().GetValue(), "STARTING RUNNING FINISHED")
	return r.stdout(task.GetTaskId().GetValue())
}

// refuse launches a task that must end without running, with a message that contains a text.
func (r rig) refuse(task *mesos.TaskInfo, want string) {
	r.T.Helper()
	r.launch(task)
	id := task.GetTaskId().GetValue()
	if s := r.ended(id); !strings.Contains(s.GetMessage(), want) || strings.Contains(cluster.States(r.History(id)), "RUNNING") {
		r.T.Errorf("task %s: %s: %s\nwant %q", id, cluster.States(r.History(id)), s.GetMessage(), want)
	}
}

func (r rig) ended(id string) *mesos.TaskStatus {
	r.T.Helper()
	return r.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
}

func (r rig) stdout(id string) string {
	r.T.Helper()
	return strings.TrimSpace(strings.ReplaceAll(r.SandboxFile(r.a, id, "stdout"), "\r", ""))
}

// process waits until a task has printed the id of a process.
func (r rig) process(id string) *cluster.Process {
	r.T.Helper()
	r.Await(id, mesos.TaskState_TASK_RUNNING)
	var pid int
	cluster.Eventually(r.T, id+" prints a process id", func() error {
		_, err := fmt.Sscan(r.stdout(id), &pid)
		return err
	})
	return cluster.Watch(r.T, pid)
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %#v, want %#v", what, got, want)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

func until(t *testing.T, what string, condition func() bool) {
	t.Helper()
	cluster.Eventually(t, what, func() error {
		if !condition() {
			return errors.New("not yet")
		}
		return nil
	})
}
