//go:build linux

package workloads

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// scenario is a way to run an image.
type scenario struct {
	name   string
	config v1.Config // if Entrypoint and Cmd are empty, the image runs the probe
	// user, volume and env are for flags that both `docker run` and `mezzo run` have.
	user, volume, env string
	// agentNetwork runs the container in the agent's network instead of its own.
	agentNetwork bool
	// args replaces the image's Cmd. command replaces both its Entrypoint and its Cmd.
	args, command []string
}

var printArguments = []string{"sh", "-c", `echo "arguments: $(printf '[%s]' "$@")"`, "sh"}

var scenarios = []scenario{
	{name: "no USER", env: "THOROUGH=1"},
	{name: "USER name", config: v1.Config{User: "app"}, env: "THOROUGH=1"},
	{name: "USER number", config: v1.Config{User: "1000"}},
	{name: "USER without an account", config: v1.Config{User: "4321"}},
	{name: "USER and group by name", config: v1.Config{User: "app:staff"}},
	{name: "USER and group by number", config: v1.Config{User: "4321:4322"}},
	{name: "USER that the machine has with other IDs", config: v1.Config{User: "daemon"}},
	{name: "USER nobody", config: v1.Config{User: "nobody"}},
	{name: "root instead of USER", config: v1.Config{User: "app"}, user: "root"},
	{name: "user by name", user: "app"},
	{name: "user and group by number", user: "1000:50"},
	{name: "user of the team", user: "nobody"},
	{name: "ENV and WORKDIR", config: v1.Config{User: "app", WorkingDir: "/home/app", Env: []string{"HOME=/tmp", "A=image", "B=two words"}}, env: "A=flag"},
	{name: "WORKDIR that doesn't exist", config: v1.Config{WorkingDir: "/srv/new"}},
	{name: "named volume", config: v1.Config{User: "app"}, volume: "/data"},
	{name: "agent's network", agentNetwork: true},
	{name: "agent's network and USER", config: v1.Config{User: "app"}, agentNetwork: true},
	{name: "ENTRYPOINT and CMD", config: v1.Config{Entrypoint: printArguments, Cmd: []string{"a b", "$HOME"}}},
	{name: "arguments for ENTRYPOINT", config: v1.Config{Entrypoint: printArguments, Cmd: []string{"a"}}, args: []string{"--flag", "c d", ""}},
	{name: "arguments instead of CMD", config: v1.Config{Cmd: []string{"false"}}, args: append(slices.Clone(printArguments), "e")},
	{name: "command instead of ENTRYPOINT", config: v1.Config{Entrypoint: []string{"false"}, Cmd: []string{"a"}}, command: append(slices.Clone(printArguments), "f")},
	{name: "command and no WORKDIR", config: v1.Config{Cmd: []string{"false"}}, command: []string{"bash", "probe"}},
	{name: "exit status", config: v1.Config{Cmd: []string{"sh", "-c", "echo arguments: none; exit 7"}}},
}

// facts holds the "name: value" lines that a container has printed, and its exit status.
type facts map[string]string

func factsOf(t *testing.T, r cluster.Result) facts {
	t.Helper()
	f := facts{"exit status": fmt.Sprint(r.Status)}
	for line := range strings.Lines(r.Stdout) {
		name, value, _ := strings.Cut(line, ":")
		f[name] = strings.TrimSpace(value)
	}
	if len(f) == 1 {
		t.Fatalf("the container printed nothing: %s", r)
	}
	if strings.Contains(r.Stderr, "/dev/stderr: works") {
		f["/dev/stderr"] = "works"
	}
	return f
}

// comparison runs the same images on Docker and on Mezzo. Both pull from one registry.
type comparison struct {
	docker   *docker
	site     *site
	registry string
	layers   []v1.Layer
	images   int
}

func TestSameAsDocker(t *testing.T) {
	c := &comparison{docker: startDocker(t), site: startSite(t), registry: serveRegistry(t), layers: probeLayers(t)}
	seen, ran := map[string]bool{}, 0
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			ran++
			c.compare(t, s, seen)
		})
	}
	t.Run("STOPSIGNAL", c.stopSignal)
	t.Run("HEALTHCHECK", c.healthCheck)
	for _, d := range differences {
		if ran == len(scenarios) && !t.Failed() && !seen[d.name] {
			t.Errorf("%q is no longer a difference: remove it here and in docs/docker.md", d.name)
		}
	}
}

// compare checks that an administrator and a team get the same results as on Docker, except for the intended
// differences. It adds the differences that it finds to seen.
func (c *comparison) compare(t *testing.T, s scenario, seen map[string]bool) {
	image := c.push(t, s.config)
	reference := factsOf(t, c.docker.try(t, s.dockerRun(image)...))
	for who, u := range c.users() {
		got, want := factsOf(t, u.try(t, s.mezzoRun(image, who)...)), maps.Clone(reference)
		for _, d := range differences {
			before := maps.Clone(want)
			d.apply(situation{s, u == c.site.lab}, want, got)
			seen[d.name] = seen[d.name] || !maps.Equal(before, want)
		}
		all := maps.Clone(want)
		maps.Copy(all, got)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if got[name] != want[name] {
				t.Errorf("%s: %s: got %q, want %q (Docker: %q)", who, name, got[name], want[name], reference[name])
			}
		}
	}
}

func (c *comparison) users() map[string]*user {
	return map[string]*user{"admin": c.site.admin, "team": c.site.lab}
}

func (s scenario) flags(who string) (flags []string) {
	if s.user != "" {
		flags = append(flags, "--user", s.user)
	}
	if s.env != "" {
		flags = append(flags, "--env", s.env)
	}
	if s.volume != "" {
		flags = append(flags, "--volume", "lab_"+who+":"+s.volume)
	}
	return flags
}

func (s scenario) dockerRun(image string) []string {
	args := append([]string{"run", "--rm", "--memory", "256m"}, s.flags("docker")...)
	if s.agentNetwork {
		args = append(args, "--network", "host")
	}
	if s.command != nil {
		return slices.Concat(args, []string{"--entrypoint", s.command[0], image}, s.command[1:])
	}
	return slices.Concat(args, []string{image}, s.args)
}

func (s scenario) mezzoRun(image, who string) []string {
	args := append([]string{"run", "--quiet", "--cpus", "1", "--mem", "256", "--image", image}, s.flags(who)...)
	if !s.agentNetwork {
		args = append(args, "--network", "cluster")
	}
	if s.args != nil {
		args = append(args, "--args")
	}
	return slices.Concat(args, []string{"--"}, s.args, s.command)
}

func (c *comparison) push(t *testing.T, config v1.Config) string {
	t.Helper()
	if config.Entrypoint == nil && config.Cmd == nil {
		config.Cmd = []string{"probe"}
	}
	config.Env = append([]string{searchPath}, config.Env...)
	config.Volumes = map[string]struct{}{"/data": {}}
	c.images++
	return push(t, fmt.Sprintf("%s/probe:%d", c.registry, c.images), config, c.layers...)
}

func probeLayers(t *testing.T) []v1.Layer {
	t.Helper()
	helper := filepath.Join(t.TempDir(), "helper")
	if out, err := exec.Command("go", "build", "-o", helper, "./testdata/helper").CombinedOutput(); err != nil {
		t.Fatalf("build the helper: %v: %s", err, out)
	}
	program := func(name string) string { return read(t, installed(t, "debian/usr/bin/"+name)) }
	return append(debian(t, "app:x:1000:1000::/home/app:/bin/sh\ndaemon:x:700:701::/home/daemon:/bin/sh\n", "app:x:1000:\ndaemon:x:701:\nstaff:x:50:\naudio:x:29:app,daemon\n"), layerOf(t,
		script(t, "probe"),
		entry{name: "usr/local/bin/helper", mode: 0o755, content: read(t, helper)},
		entry{name: "usr/local/bin/capable-helper", mode: 0o755, content: read(t, helper), capabilities: fileCapability(unix.CAP_NET_RAW)},
		entry{name: "usr/local/bin/setuid-id", mode: 0o4755, content: program("id")},
		entry{name: "usr/local/bin/capable-grep", mode: 0o755, content: program("grep"), capabilities: fileCapability(unix.CAP_NET_BIND_SERVICE)},
		entry{name: "usr/local/bin/capable-ping", mode: 0o755, content: program("ping"), capabilities: fileCapability(unix.CAP_NET_RAW)},
		entry{name: "home/app/", mode: 0o750, owner: 1000},
		entry{name: "data/", mode: 0o750, owner: 1000},
		entry{name: "data/seed", mode: 0o640, owner: 1000, content: "seed"},
	))
}

// fileCapability returns what `setcap NAME=ep` stores.
func fileCapability(number int) string {
	const revision2, effective = 0x02000000, 1
	data, _ := binary.Append(nil, binary.LittleEndian, [5]uint32{revision2 | effective, 1 << number}) // can't fail for a fixed-size array
	return string(data)
}

const quickJob = `
job %q {
  task { image = %q }
  update {
    healthy_for   = "0s"
    drain         = "0s"
    max_failures  = 1
    auto_rollback = false
  }
}`

func (c *comparison) stopSignal(t *testing.T) {
	const traps = `for s in TERM USR1 QUIT; do trap "echo got $s; exit" $s; done; echo started; while :; do sleep 0.1; done`
	for signal, want := range map[string]string{"": "got TERM", "SIGUSR1": "got USR1", "3": "got QUIT"} {
		image := c.push(t, v1.Config{Cmd: []string{"sh", "-c", traps}, StopSignal: signal})
		id := c.docker.do(t, "run", "--detach", image)
		await(t, "started", func() string { return c.docker.do(t, "logs", id) })
		c.docker.do(t, "stop", id)
		contains(t, "Docker's log", c.docker.do(t, "logs", id), want)

		for who, u := range c.users() {
			u.run(t, fmt.Sprintf(quickJob, "signal", image))
			task := u.task(t, "signal")
			await(t, "started", func() string { return u.mezzo(t, "logs", task) })
			u.mezzo(t, "job", "stop", "--purge", "signal")
			contains(t, "the log of the "+who, u.mezzo(t, "logs", task), want)
		}
	}
}

// The health check passes only while a file exists, and only if it runs with the image's user, working directory and environment.
func (c *comparison) healthCheck(t *testing.T) {
	image := c.push(t, v1.Config{
		User: "app", WorkingDir: "/home/app", Env: []string{"FILE=well"},
		Cmd: []string{"sh", "-c", `trap exit TERM; touch $FILE; while :; do sleep 0.1; done`},
		Healthcheck: &v1.HealthConfig{
			Test:     []string{"CMD-SHELL", `test "$(id -u)" = 1000 && test -e "$FILE"`},
			Interval: time.Second, Timeout: 20 * time.Second, StartPeriod: 20 * time.Second, Retries: 2,
		},
	})
	id := c.docker.do(t, "run", "--detach", image)
	health := func() string { return c.docker.do(t, "inspect", "--format", "is {{.State.Health.Status}}", id) }
	await(t, "is healthy", health)
	c.docker.do(t, "exec", id, "rm", "well")
	await(t, "is unhealthy", health)
	c.docker.do(t, "stop", id)

	for _, u := range c.users() {
		u.run(t, fmt.Sprintf(quickJob, "checked", image))
		u.mezzo(t, "exec", "checked", "--", "rm", "well")
		await(t, "health check", func() string { return u.mezzo(t, "job", "status", "checked") })
		u.mezzo(t, "job", "stop", "checked")
	}
}

// await calls output repeatedly until the result contains the given text.
func await(t *testing.T, text string, output func() string) {
	t.Helper()
	cluster.Eventually(t, "the output has "+text, func() error {
		if got := output(); !strings.Contains(got, text) {
			time.Sleep(200 * time.Millisecond) // each try starts a program
			return fmt.Errorf("it's %q", got)
		}
		return nil
	})
}
