//go:build linux

package launcher

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// A task's seccomp profile name must refer to a file in the operator's profile folder.
func TestProfileNames(t *testing.T) {
	t.Parallel()
	for name, says := range map[string]string{"../x": "must be that of a file", "missing": "no such file", "x/y": "must be that of a file"} {
		_, err := newMerged().seccomp(Privileges{SeccompDir: t.TempDir()}, containerizer.Linux{SeccompProfile: name}, nil)
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := newMerged().seccomp(Privileges{}, containerizer.Linux{SeccompProfile: "x"}, nil); err == nil || !strings.Contains(err.Error(), "seccomp_config_dir") {
		t.Errorf("without a folder: %v", err)
	}
}

// mezzo-init must not stay privileged in a container that could ptrace it, so such a container can't have command checks.
func TestProbesWithPtrace(t *testing.T) {
	t.Parallel()
	for kind, refused := range map[containerizer.ProbeKind]bool{containerizer.ProbeCommand: true, containerizer.ProbeTCP: false} {
		c, m := &container{spec: containerizer.Spec{Probes: []containerizer.Probe{{Kind: kind}}}}, newMerged()
		checks, err := new(Launcher).checkCommands(&isolatorState{}, c, m, m.traces(&capabilitySets{Permitted: 1 << unix.CAP_SYS_PTRACE}))
		if (err != nil) != refused || len(checks) > 0 {
			t.Errorf("kind %d: error %v, checks %v", kind, err, checks)
		}
	}
}
