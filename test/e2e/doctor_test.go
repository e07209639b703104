//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

type finding struct{ Check, State, Detail, Fix string }

// doctorErrors runs mezzo doctor, and returns its errors, keyed by the name of the check.
func doctorErrors(t *testing.T, file string) map[string]finding {
	t.Helper()
	r := cluster.Command(t, "mezzo", "doctor", "-o", "json", file)
	var report struct {
		OK       bool
		Findings []finding
	}
	if err := json.Unmarshal([]byte(r.Stdout), &report); err != nil {
		t.Fatalf("%v: %s", err, r)
	}
	failed, checks := map[string]finding{}, ""
	for _, f := range report.Findings {
		if checks += " " + f.Check; f.State == "error" {
			failed[f.Check] = f
		}
	}
	for _, check := range strings.Fields("configuration folders kernel cgroups sysctls overlay cni gpus clock registries masters") {
		if !strings.Contains(checks, check) {
			t.Errorf("nothing about %s: %s", check, r)
		}
	}
	if ok := len(failed) == 0; report.OK != ok || (r.Status == 0) != ok {
		t.Errorf("the verdict doesn't match the findings: %s", r)
	}
	return failed
}

// `mezzo doctor` finds the problems that keep an agent from working, and the commands that it suggests fix them.
func TestDoctor(t *testing.T) {
	t.Parallel()
	networks, plugins := t.TempDir(), t.TempDir()
	cluster.Write(t, networks, "net.conf", `{"cniVersion": "1.0.0", "name": "net", "type": "loopback"}`)
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "cni", fmt.Sprintf("config {\n config_dir = %q\n plugin_dirs = [%q]\n}", networks, plugins))
	}})
	a := c.Agents[0]
	if err := os.Mkdir(a.WorkDir(), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", a.WorkDir(), "tmpfs", syscall.MS_NOEXEC, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(a.WorkDir(), syscall.MNT_DETACH) })

	failed := doctorErrors(t, a.Config)
	for check, want := range map[string]string{"masters": "refused", "cni": "loopback", "overlay": "noexec", "folders": "all users can write"} {
		if !strings.Contains(failed[check].Detail, want) {
			t.Fatalf("want %q for %s, got %+v", want, check, failed)
		}
	}
	if r := cluster.Command(t, "mezzo", "doctor", a.Config); !strings.Contains(r.Stdout, "$ "+failed["overlay"].Fix+"\n") || r.Status != 1 {
		t.Errorf("the text lacks the fix: %s", r)
	}
	if left, _ := os.ReadDir(a.WorkDir()); len(left) > 0 {
		t.Errorf("the doctor left %v", left)
	}

	fixes := failed["overlay"].Fix + " && " + failed["folders"].Fix
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", fixes).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", fixes, err, out)
	}
	if err := os.Symlink("/usr/lib/cni/loopback", filepath.Join(plugins, "loopback")); err != nil {
		t.Fatal(err)
	}
	if failed := doctorErrors(t, a.Config); len(failed) != 1 {
		t.Errorf("after the fixes, only the master should be missing: %+v", failed)
	}
	if err := syscall.Unmount(a.WorkDir(), 0); err != nil { // the cluster would count it as a leak
		t.Fatal(err)
	}
	c.Start()
	if failed := doctorErrors(t, a.Config); len(failed) > 0 {
		t.Errorf("in a working cluster: %+v", failed)
	}
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("after", "true"))
	f.End("after", "STARTING RUNNING FINISHED")
}

// An agent needs some programs that its configuration doesn't mention. Both doctor and validate check that they're installed.
func TestRuntimeProgramsChecked(t *testing.T) {
	t.Parallel()
	bin, plugins := t.TempDir(), t.TempDir()
	install := func(name, folder string) {
		if out, err := exec.CommandContext(t.Context(), "cp", filepath.Join(cluster.Suite.Bin, name), folder).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	run := func(launcher string, args ...string) cluster.Result {
		file := cluster.Write(t, t.TempDir(), "agent.hcl", fmt.Sprintf("agent {\n masters = [\"127.0.0.1:1\"]\n listen = \"127.0.0.1:5051\"\n work_dir = %q\n plugin_dir = %q\n %s\n}\n",
			filepath.Join(bin, "work"), plugins, launcher))
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "mezzod"), append(args, file)...)
		out, _ := cmd.CombinedOutput()
		return cluster.Result{Stderr: string(out), Status: cmd.ProcessState.ExitCode()}
	}
	install("mezzod", bin)
	noInit, noPlugin := "there is no program "+filepath.Join(bin, "mezzo-init"), "there is no plugin program "+filepath.Join(plugins, "isolator-linux")
	mustSay(t, run("", "config", "validate"), 1, noInit, noPlugin)
	mustSay(t, run("", "doctor"), 1, noInit, noPlugin, "$ make install")
	mustSay(t, run("", "config", "validate", "--offline"), 0)
	mustSay(t, run(`launcher = "windows"`, "config", "validate"), 0)
	install("mezzo-init", bin)
	install("mezzo-fetch", bin)
	mustSay(t, run(`launcher = "posix"`, "config", "validate"), 0)
	mustSay(t, run("", "config", "validate"), 1, noPlugin)
	install("isolator-linux", plugins)
	mustSay(t, run("", "config", "validate"), 0)
}
