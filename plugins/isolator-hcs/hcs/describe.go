//go:build windows

package hcs

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/Microsoft/hcsshim"
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// describe returns the container's holder, without what has to be made on the machine first.
func (config Config) describe(c container, r isolator.LaunchRequest) (*holder, error) {
	s, p := r.Spec, r.Plan
	switch {
	case s.Image == nil || len(s.RootFS) != 1 || len(s.RootFS[0].Options) == 0:
		return nil, errors.New("a Windows container needs an image")
	case len(p.Devices)+len(p.Namespaces)+len(p.Hooks)+len(p.Rlimits)+len(p.CgroupPaths) > 0 || p.Capabilities != nil:
		return nil, errors.New("a Windows container can't have devices, namespaces, hooks, rlimits, cgroups or capabilities")
	}
	hyperV, err := config.hyperV(s)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(c.Name))
	h := &holder{container: c, Sandbox: s.Sandbox, Pipes: newPipes(), WrongBuild: wrongBuild(s.Image.Name, s.RootFS[0].Source, hyperV)}
	h.System = hcsshim.ContainerConfig{
		SystemType: "Container", Name: c.Name, Owner: "mezzo-" + s.Container.Instance, HvPartition: hyperV,
		HostName:           cmp.Or(p.Hostname, s.Hostname, hex.EncodeToString(sum[:6])), // NetBIOS allows 15 characters
		StorageIOPSMaximum: uint64(config.DiskIOPS), StorageBandwidthMaximum: uint64(config.DiskRate),
		AllowUnqualifiedDNSQuery:    true,
		IgnoreFlushesDuringBoot:     true, // its disk doesn't outlive it
		TerminateOnLastHandleClosed: true, // without its holder, nobody would read its output
	}
	limitsOf(s.Resources, s.Limits).addTo(&h.System)
	h.Command = hcsshim.ProcessConfig{
		CommandLine: commandLine(s), User: cmp.Or(s.User, s.Image.User), WorkingDirectory: r.Confinement.Cwd,
		Environment: withVariables(nil, s.Env), CreateStdInPipe: s.Input, CreateStdOutPipe: true,
	}
	setTerminal(&h.Command, s.Terminal)
	return h, nil
}

// commandLine joins the program and its arguments. Windows finds the program by the line's first word.
func commandLine(s isolator.Spec) string {
	line, args := s.Path, s.Args[min(1, len(s.Args)):]
	if windows.EscapeArg(s.Path) == s.Path || !isEscaped(s.Path, s.Image) { // a shell's "cmd" can be the image's program, too
		return isolator.CommandLine(append([]string{s.Path}, args...))
	}
	for _, arg := range args {
		line += " " + windows.EscapeArg(arg)
	}
	return line
}

// isEscaped reports whether a command's program comes from the image, and is already a command line there.
func isEscaped(program string, i *isolator.Image) bool {
	own := i.Entrypoint
	if len(own) == 0 {
		own = i.Cmd
	}
	if !i.ArgsEscaped || len(own) == 0 || own[0] != program {
		return false
	}
	if !filepath.IsAbs(program) || strings.Contains(program, `"`) {
		return true
	}
	// BuildKit also sets ArgsEscaped for ["C:\Program Files\app.exe"]. The shell form has no second item, and goes on after its program.
	first := programEnding.FindStringIndex(program)
	return len(own) == 1 && (first == nil || first[1] < len(program))
}

var programEnding = regexp.MustCompile(`(?i)\.(exe|bat|cmd)\b`)

// setTerminal gives a command a terminal, or none. In a terminal, there is only one stream of output.
func setTerminal(command *hcsshim.ProcessConfig, t *isolator.Terminal) {
	command.EmulateConsole, command.CreateStdErrPipe, command.ConsoleSize = t != nil, t == nil, [2]uint{}
	if t != nil {
		rows, columns := consoleSize(*t)
		command.ConsoleSize = [2]uint{uint(rows), uint(columns)}
	}
}

// consoleSize returns a size that Windows accepts. An unknown size becomes 24 by 80.
func consoleSize(t isolator.Terminal) (rows, columns uint16) {
	return uint16(min(cmp.Or(t.Rows, 24), math.MaxInt16)), uint16(min(cmp.Or(t.Columns, 80), math.MaxInt16))
}

// withVariables returns an environment with more variables. They replace those of the same name, whatever its case.
func withVariables(env map[string]string, more []string) map[string]string {
	all, names := map[string]string{}, map[string]string{}
	set := func(name, value string) {
		delete(all, names[strings.ToUpper(name)])
		all[name], names[strings.ToUpper(name)] = value, name
	}
	for name, value := range env {
		set(name, value)
	}
	for _, v := range more {
		name, value, _ := strings.Cut(v, "=")
		set(name, value)
	}
	return all
}

// addTo adds the limits to the description of a container.
func (l limits) addTo(system *hcsshim.ContainerConfig) {
	system.MemoryMaximumInMB = int64(math.Ceil(l.Mem))
	system.StorageSandboxSize = uint64(l.Disk * megabyte) // which can only make the drive larger
	if l.CPUs == 0 {
		return
	}
	// The limit is a share of the processors that the container sees: the machine's, or those of its virtual machine.
	processors := float64(max(windows.GetActiveProcessorCount(windows.ALL_PROCESSOR_GROUPS), 1))
	if system.HvPartition {
		processors = min(processors, math.Ceil(l.CPUs))
		system.ProcessorCount = uint32(processors)
	}
	const whole = 10000
	system.ProcessorMaximum = int64(min(math.Ceil(l.CPUs/processors*whole), whole))
}
