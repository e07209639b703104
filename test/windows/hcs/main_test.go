//go:build windows

package hcs

import (
	"archive/tar"
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// actArg makes this program a task. What it does follows.
const actArg = "act"

var self, _ = os.Executable()

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == actArg {
		act(os.Args[2])
		return
	}
	os.Exit(m.Run())
}

func act(what string) {
	switch what {
	case "args":
		fmt.Printf("%q\n", os.Args[3:])
	case "cat":
		_, _ = io.Copy(os.Stdout, os.Stdin)
		fmt.Fprint(os.Stderr, os.Getenv("FROM_TASK"), os.Getenv("FROM_CLIENT"))
		os.Exit(9)
	case "greed":
		cluster.Greed()
	case "console": // answer each line with the size of the console, until one is quit
		for lines := bufio.NewScanner(os.Stdin); lines.Scan() && lines.Text() != "quit"; {
			var screen windows.ConsoleScreenBufferInfo
			_ = windows.GetConsoleScreenBufferInfo(windows.Stdout, &screen)
			fmt.Printf("%s:%dx%d\n", lines.Text(), screen.Size.Y, screen.Size.X)
		}
	case "wait": // for the file done, and then exit with 3
		fmt.Println(os.Getpid())
		for ; !cluster.Exists("done"); time.Sleep(50 * time.Millisecond) {
		}
		fmt.Println("done")
		os.Exit(3)
	case "orphan": // leave a process behind, which has the output open
		cmd := exec.Command(self, actArg, "wait")
		cmd.Stderr, cmd.SysProcAttr = os.Stderr, &windows.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
		_ = cmd.Start()
		fmt.Println(cmd.Process.Pid)
		for ; !cluster.Exists("leave"); time.Sleep(50 * time.Millisecond) {
		}
		windows.ExitProcess(0xC0000005)
	}
}

// acting returns the arguments with which a container runs this program, whose folder it has at C:\tools.
func acting(what string) []string { return []string{`C:\tools\` + filepath.Base(self), actArg, what} }

// build is this machine's build of Windows.
var build = int(windows.RtlGetVersion().BuildNumber)

func version(build int) string { return fmt.Sprintf("10.0.%d.2700", build) }

// archive returns a layer. Each entry is a folder, a file with = and its content, a symbolic link with ->, or a hard link with =>.
func archive(entries ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		name, content, isFile := strings.Cut(e, "=")
		h := &tar.Header{Name: name, Typeflag: tar.TypeDir, ModTime: time.Unix(1e9, 0)}
		if from, to, ok := strings.Cut(e, "->"); ok {
			h.Name, h.Typeflag, h.Linkname = from, tar.TypeSymlink, to
		} else if to, ok := strings.CutPrefix(content, ">"); ok {
			h.Typeflag, h.Linkname, content = tar.TypeLink, to, ""
		} else if isFile {
			h.Typeflag, h.Size = tar.TypeReg, int64(len(content))
		}
		_ = w.WriteHeader(h) // into memory
		_, _ = w.Write([]byte(content))
	}
	_ = w.Close()
	return b.Bytes()
}

// layers returns those of an image for a build, the lowest first. Each has a version of C:\app\version.
func layers(build int) [][]byte {
	return [][]byte{
		archive("Files", "Files/Windows", fmt.Sprint("Files/Windows/build=", build), "Files/app", "Files/app/base=base,", "Files/app/version=1",
			"UtilityVM", "UtilityVM/Files"),
		archive("Files", "Files/app", "Files/app/version=2"),
		archive("Files", "Files/app", "Files/app/version=3"),
	}
}

// standIn is the folder with the stand-in's state.
type standIn struct {
	t   *testing.T
	dir string
}

// newStandIn ends the test on Windows, where only those in visit_test.go can run.
func newStandIn(t *testing.T) standIn {
	t.Helper()
	if !cluster.UnderWine() {
		t.Skip("it needs the stand-in for HCS, which works only under Wine")
	}
	return standIn{t, cluster.Folder(t)}
}

func (s standIn) path(names ...string) string { return filepath.Join(s.dir, filepath.Join(names...)) }

// fail makes a function return an error until undo is called.
func (s standIn) fail(function string, code uint32) (undo func()) {
	path := cluster.Write(s.t, s.dir, "fail-"+function, strconv.FormatUint(uint64(code), 16))
	return func() { remove(s.t, path) }
}

func (s standIn) calls(function string) int {
	return strings.Count(read(s.path("calls")), function+"\n")
}

// document returns the only file in one of the stand-in's folders whose name ends in a text.
func (s standIn) document(folder, suffix string) string {
	s.t.Helper()
	found, _ := filepath.Glob(s.path(folder, "*"+suffix))
	if len(found) != 1 {
		s.t.Fatalf("%s: found %q", folder, found)
	}
	return read(found[0])
}

// checkEmpty fails the test if a container has left something in HNS or in the plugin's data.
func (s standIn) checkEmpty(data string) {
	s.t.Helper()
	for _, pattern := range []string{s.path(`endpoints\*`), filepath.Join(data, `scratch\*`), filepath.Join(data, `containers\*\*`)} {
		if left, _ := filepath.Glob(pattern); len(left) > 0 {
			s.t.Errorf("left behind: %q", left)
		}
	}
}

// rig is the plugin's process with the agent's client for it.
type rig struct {
	*hosttest.IsolatorIsolator
	standIn
	plugin   *hosttest.Plugin
	instance string
	data     string
	image    isolator.Mount
}

// settings is a plugin's configuration, as JSON.
type settings string

func (s settings) JSON(*pluginv1.Block) ([]byte, error) { return []byte(s), nil }

func (settings) At(_ string, err error) error { return err }

func (settings) Explain(_ *pluginv1.Block, all []*pluginv1.Diagnostic) (warnings []string, err error) {
	for _, d := range all {
		if d.GetSeverity() == pluginv1.Severity_SEVERITY_WARNING {
			warnings = append(warnings, d.String())
		} else {
			err = errors.Join(err, errors.New(d.String()))
		}
	}
	return warnings, err
}

func start(t *testing.T, config settings) *rig {
	t.Helper()
	r, err := tryStart(t, config, true)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func tryStart(t *testing.T, config settings, withHCS bool) (*rig, error) {
	t.Helper()
	r := &rig{standIn: newStandIn(t), instance: rand.Text()[:8]}
	spec := hosttest.PluginSpec{Kind: "isolator", Name: "hcs", Binary: cluster.Path(t, "isolator-hcs"), Config: config}
	if withHCS {
		spec.Env = []string{"HCS_STAND_IN_" + r.instance}
		_ = os.Setenv(spec.Env[0], r.dir) //nolint:usetesting // each test has its own
	}
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	h := hosttest.NewPluginHost(hosttest.PluginOptions{RuntimeDir: r.path("run"), DataDir: r.path("data"), Logger: log, HealthTimeout: cluster.Timeout})
	t.Cleanup(h.Stop)
	if err := h.Start(t.Context(), []hosttest.PluginSpec{spec}, hosttest.PluginStrict); err != nil {
		return nil, err
	}
	r.plugin, _ = h.Plugin("isolator", "hcs")
	r.IsolatorIsolator, r.data, r.image = hosttest.NewIsolator(r.plugin, log), r.path("data", "isolator-hcs"), r.store(version(build), layers(build)...)
	_, err := r.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance})
	return r, err
}

// store keeps an image as the agent does.
func (r *rig) store(version string, layers ...[]byte) isolator.Mount {
	m := isolator.Mount{Destination: "/", Type: isolator.WindowsLayers, Source: version}
	for _, l := range layers {
		m.Options = append(m.Options, cluster.Write(r.t, r.dir, rand.Text()+".tar", string(l)))
	}
	return m
}

func (r *rig) killPlugin() {
	r.t.Helper()
	var pid int
	until(r.t, "the plugin runs", func() bool { pid = r.plugin.Status().PID; return pid != 0 })
	cluster.Watch(r.t, pid).Kill()
	until(r.t, "the host notices", func() bool { return r.plugin.Status().PID != pid })
}

// task is a container that a test can change before it's launched.
type task struct {
	*rig
	isolator.LaunchRequest
	id   isolator.Container
	plan isolator.Plan
}

const sandboxInside = `C:\mesos\sandbox`

func (r *rig) task(id string, args ...string) *task {
	r.t.Helper()
	sandbox := r.path("sandbox-" + id)
	check(r.t, os.Mkdir(sandbox, 0o755))
	cluster.Write(r.t, sandbox, "stdout", "")
	cluster.Write(r.t, sandbox, "stderr", "")
	k := &task{rig: r, id: isolator.Container{ID: id, Instance: r.instance}}
	k.Spec = isolator.Spec{
		Container: k.id, Sandbox: sandbox, Path: args[0], Args: args, Labels: map[string]string{}, Resources: resources(r.t, "cpus:0.5;mem:256"),
		RootFS: []isolator.Mount{r.image}, Image: &isolator.Image{Name: "app:1", User: "ContainerUser"},
	}
	k.Confinement.Cwd = sandboxInside
	k.mount(sandbox, sandboxInside)
	k.mount(filepath.Dir(self), `C:\tools`, "ro")
	return k
}

func (r *rig) script(id, line string) *task { return r.task(id, isolator.Shell(line)...) }

func (k *task) mount(from, to string, options ...string) {
	k.Plan.Mounts = append(k.Plan.Mounts, isolator.Mount{Type: "bind", Source: from, Destination: to, Options: options})
}

func (k *task) prepare() (err error) {
	k.plan, err = k.Prepare(k.t.Context(), k.Spec)
	return err
}

// launch does everything but start the command.
func (k *task) launch() error {
	err := k.prepare()
	if err == nil {
		_, err = k.Launch(k.t.Context(), k.LaunchRequest)
	}
	return err
}

func (k *task) begin() error {
	if err := k.launch(); err != nil {
		return err
	}
	return k.Start(k.t.Context(), isolator.StartRequest{Container: k.id})
}

// running starts a command that prints the ID of a process, and returns that.
func (k *task) running() *cluster.Process {
	k.t.Helper()
	check(k.t, k.begin())
	return printedProcess(k.t, k.file("stdout"))
}

func printedProcess(t *testing.T, path string) *cluster.Process {
	t.Helper()
	var pid int
	cluster.Eventually(t, "a process ID is printed", func() error {
		_, err := fmt.Sscanf(read(path), "%d\n", &pid)
		return err
	})
	return cluster.Watch(t, pid)
}

func (k *task) file(name string) string { return filepath.Join(k.Spec.Sandbox, name) }

func (k *task) holder() *cluster.Process {
	k.t.Helper()
	var p struct{ PID int }
	check(k.t, json.Unmarshal([]byte(read(filepath.Join(k.data, "containers", k.instance, k.id.ID, "holder"))), &p))
	return cluster.Watch(k.t, p.PID)
}

func (k *task) signal(s windows.Signal) error {
	return k.Signal(k.t.Context(), isolator.SignalRequest{Container: k.id, Signal: int(s)})
}

func (k *task) wait() isolator.ExitStatus {
	k.t.Helper()
	status, err := k.Wait(k.t.Context(), isolator.WaitRequest{Container: k.id})
	check(k.t, err)
	return status
}

func (k *task) cleanUp() {
	k.t.Helper()
	check(k.t, k.Cleanup(k.t.Context(), isolator.CleanupRequest{Container: k.id}))
}

// finish runs the only container to its end, and returns what it has printed.
func (k *task) finish(code uint32) string {
	k.t.Helper()
	check(k.t, k.begin())
	expect(k.t, "the exit status", k.wait(), exited(code))
	k.cleanUp()
	k.checkEmpty(k.data)
	return read(k.file("stdout"))
}

// refused checks that the only container fails for good with a message, and leaves nothing behind.
func (k *task) refused(parts ...string) {
	k.t.Helper()
	refusal(k.t, k.begin(), parts...)
	k.cleanUp()
	k.checkEmpty(k.data)
}

func refusal(t *testing.T, err error, parts ...string) {
	t.Helper()
	if code := sdk.CodeOf(err); code != sdk.FailedPrecondition && code != sdk.InvalidArgument {
		t.Errorf("got %v (%v), want a refusal with %q", err, code, parts)
		return
	}
	contains(t, err.Error(), parts...)
}

func exited(code uint32) isolator.ExitStatus { return isolator.ExitStatus{Code: code, Known: true} }

func resources(t *testing.T, text string) resource.Resources {
	t.Helper()
	all, err := resource.Parse(text, "")
	check(t, err)
	return all
}

func read(path string) string {
	text, _ := os.ReadFile(path) // it may not exist yet
	return string(text)
}

// remove waits for those who are reading a file.
func remove(t *testing.T, path string) {
	t.Helper()
	cluster.Eventually(t, path+" is removed", func() error { return os.Remove(path) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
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
			t.Errorf("%s is not in:\n%s", part, text)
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
