//go:build windows

package hcs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// imageRig is an agent that runs the commands of images.
type imageRig struct {
	*cluster.Framework
	t       *testing.T
	c       *cluster.Cluster
	volumes []*mesos.Volume // the volumes that every task gets
}

func startAgent(t *testing.T) imageRig {
	t.Helper()
	s := newStandIn(t)
	c := cluster.Start(t, cluster.Site{Env: []string{"HCS_STAND_IN=" + s.dir}, Plugins: `plugin "isolator" "hcs" { env = ["HCS_STAND_IN"] }`})
	return imageRig{Framework: c.Subscribe(), t: t, c: c}
}

// run runs an image with the task's own arguments, and checks what it prints.
func (r imageRig) run(id, image string, args []string, want string, parameters ...*mesos.Parameter) {
	r.t.Helper()
	task := inImage(r.t, id, image)
	task.Command, task.Container.Docker.Parameters = &mesos.CommandInfo{Shell: new(false), Arguments: args}, parameters
	task.Container.Volumes = append(task.Container.Volumes, r.volumes...)
	r.Launch(task)
	r.End(id, "STARTING RUNNING FINISHED")
	if got := strings.TrimSpace(r.SandboxFile(r.c.Agent, id, "stdout")); got != want {
		r.t.Errorf("%s: got %s, want %s", id, got, want)
	}
}

// Docker's builder stores the shell form of CMD and ENTRYPOINT as one string that is already a command line.
func TestShellForm(t *testing.T) {
	t.Parallel()
	r, args := startAgent(t), acting("args")
	line := strings.Join(args, " ") + ` "a b"`

	cmd := publishWith(t, v1.Config{ArgsEscaped: true, Cmd: []string{`cmd /S /C echo "a b"&& echo c`}}, build)
	r.run("cmd", cmd, nil, "\"a b\"\r\nc")
	r.run("replaced", cmd, append(acting("args"), "c d"), `["c d"]`)

	// The line begins with the Dockerfile's SHELL, which can be any program.
	entrypoint := publishWith(t, v1.Config{ArgsEscaped: true, Entrypoint: []string{line}, Cmd: []string{"c d"}}, build)
	r.run("both", entrypoint, nil, `["a b" "c d"]`)
	r.run("arguments", entrypoint, []string{`e "f"`, ""}, `["a b" "e \"f\"" ""]`)

	shell := publishWith(t, v1.Config{ArgsEscaped: true, Cmd: []string{"cmd"}}, build)
	out := r.c.Mezzo("run", "--constraint", "hostname="+r.c.Agent.Name, "--image", shell, "--", `echo "a b"`).Stdout
	expect(t, "a task's shell command", strings.TrimSpace(out), `"a b"`)
}

// BuildKit also sets ArgsEscaped for the exec form, where a program's path can contain spaces. A task's own entrypoint
// can contain spaces too.
func TestProgramWithSpaces(t *testing.T) {
	t.Parallel()
	r, folder := startAgent(t), cluster.Folder(t)
	program, err := os.ReadFile(self)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(folder, "my app.exe"), program, 0o755))
	const path = `C:\app\my app.exe`
	r.volumes = []*mesos.Volume{{HostPath: &folder, ContainerPath: new(`C:\app`), Mode: mesos.Volume_RO.Enum()}}

	image := publishWith(t, v1.Config{ArgsEscaped: true, Cmd: []string{path, actArg, "args", "a b"}}, build)
	r.run("exec-form", image, nil, `["a b"]`)
	r.run("own", image, []string{actArg, "args", "c"}, `["c"]`, &mesos.Parameter{Key: new("entrypoint"), Value: new(path)})

	alone := publishWith(t, v1.Config{ArgsEscaped: true, Entrypoint: []string{path}}, build)
	r.run("one-item", alone, []string{actArg, "args", "d"}, `["d"]`)
}

// If an image's stored record lacks ArgsEscaped, the agent still finds out the value.
func TestShellFormOfStoredImage(t *testing.T) {
	t.Parallel()
	r, image := startAgent(t), publishWith(t, v1.Config{ArgsEscaped: true, Cmd: []string{`cmd /S /C echo "a b"`}}, 17763, build)
	r.run("pulls", image, acting("args"), "[]")
	r.c.Agent.Kill()
	found, _ := filepath.Glob(filepath.Join(r.c.Agent.WorkDir(), `*\images\*.json`))
	if len(found) != 1 {
		t.Fatalf("found %q", found)
	}
	var old struct {
		Name      string   `json:"name"`
		Digest    string   `json:"digest"`
		Layers    []string `json:"layers"`
		OSVersion string   `json:"os_version"`
		Cmd       []string `json:"cmd"`
	}
	check(t, json.Unmarshal([]byte(read(found[0])), &old))
	text, _ := json.Marshal(old)
	check(t, os.WriteFile(found[0], text, 0o600))
	r.c.Restart()
	r.run("stored", image, nil, `"a b"`)
}
