//go:build linux

package leak

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// behaviour is the environment variable that makes this program leave things behind, or not.
const behaviour = "LEAK_TEST_BEHAVIOUR"

func TestMain(m *testing.M) {
	act, ok := map[string]func() error{"litter": litter, "tidy": tidy}[os.Getenv(behaviour)]
	if !ok {
		os.Exit(m.Run())
	}
	patience = time.Second
	Contain()
	if err := act(); err != nil {
		panic(err)
	}
}

// contained runs this program in namespaces and returns its exit status and output.
func contained(t *testing.T, name string) (status int, output string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, stage+"=") })
	cmd.Env = append(cmd.Env, behaviour+"="+name)
	cmd.Stdout, cmd.Stderr = &out, &out
	_ = cmd.Run() // the exit status is checked by the caller
	return cmd.ProcessState.ExitCode(), out.String()
}

// litter leaves one thing of each kind behind, including an orphaned process in its own network namespace.
func litter() error {
	dir := os.TempDir()
	if err := os.WriteFile("/run/mezzo/file", nil, 0o600); err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(dir, "mounted"), 0o755); err != nil {
		return err
	}
	if err := syscall.Mount("none", filepath.Join(dir, "mounted"), "tmpfs", 0, "size=1m"); err != nil {
		return err
	}
	all, err := hierarchies()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(all[0].point, "mezzo", "agent"), 0o755); err != nil {
		return err
	}
	shell := exec.Command("sh", "-c", "setsid sleep 4711 &")
	shell.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	return shell.Run()
}

func TestLeaksAreFound(t *testing.T) {
	t.Parallel()
	status, out := contained(t, "litter")
	if status != leakStatus {
		t.Errorf("exit status %d, want %d", status, leakStatus)
	}
	for _, want := range []string{"sleep 4711", "mount ", "file /run/mezzo/file", "/mezzo/agent", "network namespace net:["} {
		if !strings.Contains(out, "left behind: ") || !strings.Contains(out, want) {
			t.Errorf("the output doesn't contain %q: %s", want, out)
		}
	}
	if strings.Contains(out, "leak check:") {
		t.Errorf("the check failed: %s", out)
	}
	// Everything in the namespaces ends with them.
	all, err := Descendants(1)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if strings.HasPrefix(p.Command, "sleep 4711") {
			t.Errorf("process %s is still running", p)
		}
	}
}

// tidy leaves orphaned processes that soon end by themselves.
func tidy() error {
	for range 20 {
		if err := exec.Command("sh", "-c", "(sleep 0.05 &) ; (true &)").Run(); err != nil {
			return err
		}
	}
	return nil
}

// Other processes on the machine don't count.
func TestNoLeaks(t *testing.T) {
	t.Parallel()
	other := exec.Command("sleep", "4712")
	other.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	if status, out := contained(t, "tidy"); status != 0 || out != "" {
		t.Errorf("exit status %d: %s", status, out)
	}
}

// A test's own process is running or sleeping, depending on which thread takes the snapshot. It must not look like a new process.
func TestStateIsNotPartOfAProcess(t *testing.T) {
	t.Parallel()
	as := func(state string) string { return Process{PID: 7, State: state, Command: "sleep"}.identity() }
	if as("R") != as("S") || as("Z") == as("S") {
		t.Errorf("a running, a sleeping and an ended process are %q, %q and %q", as("R"), as("S"), as("Z"))
	}
}
