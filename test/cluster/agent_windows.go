package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"
)

// Agent is an agent's process, with its folder and address.
type Agent struct {
	T       *testing.T
	Site    Site
	Name    string // its host name, and the name of its service
	Dir     string // the agent's own folder
	Address string // of the HTTP listener
	Config  string // the configuration file's path
	// Service is nil for an agent in a console.
	Service *mgr.Service
	// Process is the latest one.
	*Process
}

// WorkDir returns the agent's work_dir.
func (a *Agent) WorkDir() string { return filepath.Join(a.Dir, cmp.Or(a.Site.WorkDir, "work")) }

// services lets one test at a time talk to the service manager. Under Wine, calls at the same time can open several connections to
// it, and a handle is then valid in only one.
var services sync.Mutex

func alone(call func() error) error {
	services.Lock()
	defer services.Unlock()
	return call()
}

// Control sends a control code to the agent's service.
func (a *Agent) Control(code svc.Cmd) {
	a.T.Helper()
	if err := alone(func() error { _, err := a.Service.Control(code); return err }); err != nil {
		a.T.Fatal(err)
	}
}

// install makes a service like that of windows/install.ps1.
func (a *Agent) install() {
	a.T.Helper()
	services.Lock()
	defer services.Unlock()
	m, err := mgr.Connect()
	if err != nil {
		a.T.Fatal(err)
	}
	defer m.Disconnect()
	if a.Service, err = m.CreateService(a.Name, Path(a.T, "mezzo-agent"), mgr.Config{}, "--service", a.Config); err != nil {
		a.T.Fatal(err)
	}
	a.T.Cleanup(func() { _, _ = alone(a.Service.Delete), alone(a.Service.Close) })
}

// Start starts the agent.
func (a *Agent) Start() {
	a.T.Helper()
	if a.Service != nil {
		a.awaitService(svc.Stopped)
		if err := alone(func() error { return a.Service.Start() }); err != nil {
			a.T.Fatal(err)
		}
		a.Process = Watch(a.T, int(a.awaitService(svc.Running).ProcessId))
		return
	}
	log, err := os.OpenFile(a.log(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		a.T.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(Path(a.T, "mezzo-agent"), a.Config)
	if a.Site.CommandLine {
		cmd = exec.Command(Path(a.T, "mezzod"), "agent", a.Config)
	}
	if a.Site.Bin != "" {
		cmd.Path = filepath.Join(a.Site.Bin, filepath.Base(cmd.Path))
	}
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, append(os.Environ(), a.Site.Env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NO_WINDOW} // a console of its own
	if err := cmd.Start(); err != nil {
		a.T.Fatal(err)
	}
	a.Process = Watch(a.T, cmd.Process.Pid)
	_ = cmd.Process.Release()
}

func (a *Agent) awaitService(want svc.State) (s svc.Status) {
	a.T.Helper()
	Eventually(a.T, fmt.Sprint("the service has the state ", want), func() (err error) {
		services.Lock()
		defer services.Unlock()
		if s, err = a.Service.Query(); err == nil && s.State != want {
			err = fmt.Errorf("it is %+v", s)
		}
		return err
	})
	return s
}

// Stop stops the service, or presses Ctrl-C in the console. It fails the test unless the agent exits with 0.
func (a *Agent) Stop() {
	a.T.Helper()
	if a.Service == nil {
		cmd := exec.Command(Path(a.T, "mezzo-init"), "interrupt", strconv.Itoa(a.PID))
		cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
		_ = cmd.Run() // Ctrl-C may end it, too
	} else {
		a.Control(svc.Stop)
	}
	if code := a.Wait(); code != 0 {
		a.T.Errorf("the agent has exited with %d", code)
	}
}

func (a *Agent) log() string {
	if a.Service != nil {
		return filepath.Join(a.WorkDir(), "agent.log")
	}
	return filepath.Join(a.Dir, "agent.log")
}

// Output returns everything that the agent has logged.
func (a *Agent) Output() string {
	text, _ := os.ReadFile(a.log()) // it may not have begun
	return string(text)
}

// Process is known by a handle, so its id can't become another's. A nil Process isn't running.
type Process struct {
	T      *testing.T
	PID    int
	Handle windows.Handle // open until the tests end
}

// Watch opens a process.
func Watch(t *testing.T, pid int) *Process {
	t.Helper()
	h, err := windows.OpenProcess(windows.SYNCHRONIZE|windows.PROCESS_TERMINATE|windows.PROCESS_QUERY_INFORMATION, false, uint32(pid))
	if err != nil {
		t.Fatalf("open process %d: %v", pid, err)
	}
	return &Process{t, pid, h}
}

// Running reports whether the process is running.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	state, _ := windows.WaitForSingleObject(p.Handle, 0)
	return state == uint32(windows.WAIT_TIMEOUT)
}

// Wait waits until the process has ended, and returns its exit code.
func (p *Process) Wait() (code uint32) {
	p.T.Helper()
	Eventually(p.T, fmt.Sprintf("process %d ends", p.PID), func() error {
		if p.Running() {
			return errors.New("it is running")
		}
		return windows.GetExitCodeProcess(p.Handle, &code)
	})
	return code
}

// Kill ends the process if it's running, and waits until it's gone.
func (p *Process) Kill() {
	if p.Running() {
		_ = windows.TerminateProcess(p.Handle, 1) // it may just have ended
		p.Wait()
	}
}

// UnderWine reports whether this is Wine and not Windows.
func UnderWine() bool {
	return windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil
}

// Greed is what a task does to try its limits. It prints whether it got 512 MB, and how many CPUs it could keep busy.
func Greed() {
	_, err := windows.VirtualAlloc(0, 512<<20, windows.MEM_COMMIT|windows.MEM_RESERVE, windows.PAGE_READWRITE)
	used := func() int64 {
		var user, other windows.Filetime
		_ = windows.GetProcessTimes(windows.CurrentProcess(), &other, &other, &other, &user)
		return user.Nanoseconds()
	}
	began, before := time.Now(), used()
	for time.Since(began) < 2*time.Second {
	}
	fmt.Println(err == nil, float64(used()-before)/float64(time.Since(began)))
}
