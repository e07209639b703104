package inventory

import (
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

// The agent warns about the kernel's defaults. The shipped file raises them, and the agent's unit applies it.
func TestLowKernelLimits(t *testing.T) {
	t.Parallel()
	warnings := func(conf string) int {
		settings, log := fstest.MapFS{}, &strings.Builder{}
		for _, m := range regexp.MustCompile(`(?m)^(\S+) = (\d+)$`).FindAllStringSubmatch(conf, -1) {
			settings[strings.ReplaceAll(m[1], ".", "/")] = &fstest.MapFile{Data: []byte(m[2] + "\n")}
		}
		WarnOfLowLimits(settings, slog.New(slog.NewTextHandler(log, nil)))
		return strings.Count(log.String(), "level=WARN")
	}
	read := func(name string) string {
		text, err := os.ReadFile("../../../../configs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const usual = "kernel.pty.max = 4096\nfs.aio-max-nr = 65536\nkernel.pid_max = 32768\nfs.file-max = 800000\n" +
		"user.max_pid_namespaces = 31000\nuser.max_mnt_namespaces = 31000\nuser.max_ipc_namespaces = 31000\n" +
		"user.max_uts_namespaces = 31000\nuser.max_cgroup_namespaces = 31000\n" +
		"net.ipv4.neigh.default.gc_thresh3 = 1024\nnet.ipv6.neigh.default.gc_thresh3 = 1024\n"
	if none, low, shipped := warnings(""), warnings(usual), warnings(usual+read("sysctl/60-mezzo.conf")); none != 0 || low != 11 || shipped != 0 {
		t.Errorf("got %d warnings without settings, %d with the usual ones, and %d with the shipped file", none, low, shipped)
	}
	for _, l := range sharedLimits {
		if !strings.Contains(read("systemd/mezzo-agent.service"), " --prefix="+l.name) {
			t.Errorf("the agent's unit doesn't apply %s", l.name)
		}
	}
}

func TestCoreHandler(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]bool{"": false, "core": false, "|/lib/systemd/systemd-coredump %P": true, "@/run/coredump": true} {
		log := &strings.Builder{}
		WarnOfCoreHandler(fstest.MapFS{"kernel/core_pattern": {Data: []byte(pattern + "\n")}}, slog.New(slog.NewTextHandler(log, nil)))
		if warned := log.Len() > 0; warned != want {
			t.Errorf("with %q, the log is %q", pattern, log)
		}
	}
}
