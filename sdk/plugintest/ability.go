package plugintest

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// abilityChecks returns the checks for a launcher's abilities. A check is skipped if the plugin doesn't declare its ability.
func abilityChecks() []check {
	var all []check
	for _, c := range []struct {
		name    string
		ability isolator.Ability
		run     func(*ablePlugin)
		says    string
	}{
		{"input", isolator.CanInput, checkInput, "Input writes to the command's input, which stays open when the plugin is killed. Without one, it fails with NOT_FOUND."},
		{"terminal", isolator.CanInput, checkTerminal, "The command has a terminal of the spec's size, Resize changes that, and the end of the input is a key."},
		{"sessions", isolator.CanEnter, checkSession, "Enter runs a command with the container's variables and working directory. It connects its streams, and returns its status."},
		{"sessions: terminal and signals", isolator.CanEnter, checkSessionTerminal, "Resize and Signal reach the command of a session by its ID."},
		{"sessions: users", isolator.CanEnter, checkSessionUser, "Inspect returns the memo of Launch, also after a restart. A command with an identity runs as that user."},
		{"sessions: end with the caller", isolator.CanEnter, checkSessionEnds, "A session's command is killed when the stream of Enter, or the plugin, ends. The container goes on."},
		{"command checks", isolator.CanCheckCommands, checkCommandChecks, "Check runs a command of Launch, also after a restart, and kills it after the timeout. Its output goes to stderr, unless it's quiet."},
		{"network checks", isolator.CanCheckNetworks, checkNetworkChecks, "Check makes TCP, HTTP and HTTPS attempts. A refused connection and a timeout are results, not errors."},
		{"nested containers", isolator.CanNest, checkNesting, "An idle container runs until it gets a signal. A nested one has its parent's host name and network, and ends with it."},
		{"grace period", isolator.CanGiveGrace, checkGrace, "After a signal with grace, the container ends when all its processes have. With told, the command itself gets no signal."},
		{"secrets", isolator.CanKeepSecrets, checkSecrets, "The command of Launch arrives byte for byte, and none of it is written to the plugin's data or to the sandbox."},
		{"volumes", isolator.CanMountVolumes, checkTaskVolumes, "The volumes of Launch are mounted with their options, without the hidden folders. A secret is a file in memory."},
		{"rotated output", isolator.CanRotate, checkRotation, "No file of the output is larger than the limit, and only the given number of full ones is kept."},
		{"held ports", isolator.CanHold, checkHold, "The container keeps a connection to the socket open, also when the plugin is killed."},
		{"container states", isolator.CanTellState, checkStates, "After a restart, State says whether each container was started, and how it has ended."},
		{"changing mounts", isolator.CanMount, checkChangeMount, "ChangeMount mounts and unmounts a folder in a running container. Repeating it changes nothing."},
		{"opening networks", isolator.CanOpenNetworks, checkOpenNetwork, "After OpenNetwork, all users in the container's own network may ping and use low ports."},
		{"user namespaces", isolator.CanMapUsers, checkUsers, "Root in the container is the first ID of its range, if MapsIDs says that the sandbox can be mapped."},
		{"own limits", isolator.CanLimit, checkOwnLimits, "Update and Usage work for the launcher's containers."},
		{"root without capabilities", isolator.CanDenyRoot, checkNoRoot, "With no_root, root gets no capabilities from its bounding set."},
		{"privileged containers", isolator.CanBePrivileged, checkPrivileged, "Only a privileged container with its own root filesystem can write to /proc/sys."},
		{"read-only root", isolator.CanProtectRoot, checkReadOnlyRoot, "A read-only root filesystem can only be written in the image's folders and in mounts."},
		{"private files", isolator.CanKeepFilesPrivate, checkPrivateFiles, "A container's own /tmp is in the folder that Launch names, and it still sees its sandbox."},
		{"the machine's processes", isolator.CanShareMachinePID, checkMachinePID, "A container is in the machine's PID namespace only if Launch says so. Its processes still end with it."},
		{"replacing files", isolator.CanDiscover, checkReplaceFiles, "ReplaceFiles replaces secret volumes in one step, also after a restart, and then signals the process that handles the signal. It refuses other files and other users."},
		{"names of jobs", isolator.CanDiscover, checkResolver, "A container with a resolver looks up names at its servers, also after a restart. Queries are signed, and answers with another signature are ignored."},
		{"images", isolator.CanStoreImages, checkImages, "The open store pulls an image if it gets memory for that. It keeps the image and a container's view until ReleaseImages, also after a restart. Then PruneImages removes it."},
	} {
		all = append(all, check{name: c.name, says: c.says, read: "docs/reference/wire.md#optional-abilities", run: func(b *bench) {
			p := &ablePlugin{dir: b.dataDir()}
			p.launcherPlugin = b.launcher(p.dir, newInstance())
			if !p.can(c.ability) {
				b.skip("the plugin doesn't declare the ability " + string(c.ability))
			}
			c.run(p)
			for _, c := range slices.Backward(p.containers) {
				p.forget(c)
			}
		}})
	}
	return all
}

// ablePlugin is a launcher whose abilities are being tested. It tracks the containers that the check has to clean up.
type ablePlugin struct {
	*launcherPlugin
	dir        string
	containers []*launched
	sessions   []string
}

// restart kills the plugin and starts another.
func (p *ablePlugin) restart() {
	p.crash()
	var known []*isolatorv1.Container
	for _, c := range p.containers {
		known = append(known, c.Container)
	}
	next, unknown := p.bench.isolator(p.dir, p.instance, known...)
	p.launcherPlugin = &launcherPlugin{next, isolatorv1.NewLauncherServiceClient(next.conn), isolatorv1.NewRuntimeServiceClient(next.conn)}
	for _, c := range unknown {
		if p.cleanup(c); !slices.Contains(p.sessions, c.GetId()) { // a session started by Enter may leave its container behind
			p.bench.errorf("Recover returns a container that nobody has asked for: %v", c)
		}
	}
}

// needsRoot skips the check unless it runs as root on Linux. Call it if a check needs namespaces or other users.
func (p *ablePlugin) needsRoot() {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		p.bench.skip("this check needs root on Linux")
	}
}

// plan prepares a container for a shell command without launching it. The result holds the launch request that an agent would send.
func (p *ablePlugin) plan(line string, changes ...func(*isolatorv1.Spec)) *launched {
	c := p.claimed(line, changes...)
	p.containers = append(p.containers, c)
	c.request.Confinement = &isolatorv1.Confinement{Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid()), Cwd: c.sandbox, SandboxAt: c.sandbox} //nolint:gosec // IDs
	if s := c.request.GetSpec(); p.can(isolator.CanKeepSecrets) {
		c.request.Command = shellCommand(line, s.GetEnv()...)
		c.request.Command.Path, s.Path, s.Args, s.Env = []byte(s.GetPath()), "", nil, nil
	}
	return c
}

func shellCommand(line string, env ...string) *isolatorv1.Command {
	c := &isolatorv1.Command{Path: []byte("sh"), Args: [][]byte{[]byte("sh"), []byte("-c"), []byte(line)}}
	for _, v := range env {
		c.Env = append(c.Env, []byte(v))
	}
	return c
}

func (p *ablePlugin) create(c *launched) *launched {
	p.setFirst(c, p.repeatLaunch(c))
	return c
}

func (p *ablePlugin) run(c *launched) *launched {
	p.start(p.create(c))
	return c
}

func (p *ablePlugin) must(what string, err error) {
	if err != nil {
		p.bench.fatalf("%s: %v", what, err)
	}
}

func (p *ablePlugin) send(c *launched, r *isolatorv1.SignalRequest) {
	ctx, cancel := p.bench.call()
	defer cancel()
	r.OperationId, r.Container = rand.Text(), c.Container
	_, err := p.launcher.Signal(ctx, r)
	p.must("Signal", err)
}

// prints waits until a container's stdout equals the expected text. It fails the check as soon as stdout isn't a prefix of that text.
func (p *ablePlugin) prints(c *launched, want string) {
	p.reads("the container's stdout", func() string { return c.output("stdout") }, want, c)
}

func (p *ablePlugin) reads(what string, read func() string, want string, c *launched) {
	got := ""
	p.bench.eventually(what+" is complete", func() bool { got = read(); return len(got) >= len(want) || got != want[:len(got)] })
	if got != want {
		p.bench.fatalf("%s has %q, want %q; the container's stderr has %q", what, got, want, c.output("stderr"))
	}
}

// untilTouched returns a shell command that waits until [ablePlugin.touch] creates the named file.
func untilTouched(name string) string { return "until [ -e " + name + " ]; do sleep 0.02; done; " }

// touch makes a file in a container's sandbox.
func (p *ablePlugin) touch(c *launched, name string) {
	p.must("write to the sandbox", os.WriteFile(filepath.Join(c.sandbox, name), nil, 0o600))
}

// Signals, by their numbers on Linux.
const (
	sigKill = 9
	sigTerm = 15
)
