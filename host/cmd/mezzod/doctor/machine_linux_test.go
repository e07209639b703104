package doctor

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// machineWith returns a machine with the given files. Content that starts with "->" makes a symlink, and "#!" makes an executable.
func machineWith(t *testing.T, files map[string]string) machine {
	t.Helper()
	m := machine(t.TempDir())
	for name, text := range files {
		err := os.MkdirAll(filepath.Dir(m.path(name)), 0o755)
		switch target, link := strings.CutPrefix(text, "->"); {
		case err != nil, text == gone:
		case link:
			err = os.Symlink(target, m.path(name))
		case strings.HasPrefix(text, "#!"):
			err = os.WriteFile(m.path(name), []byte(text), 0o755)
		default:
			err = os.WriteFile(m.path(name), []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return m
}

const gone = "(no such file)"

var healthy = map[string]string{
	"/etc/debian_version": "12", "/proc/sys/kernel/osrelease": "6.1.0-37-arm64\n", "/proc/self/status": "Name:\tmezzo\nSeccomp:\t0\n",
	"/proc/self/ns/mnt": "", "/proc/self/ns/pid": "", "/proc/self/ns/ipc": "", "/proc/self/ns/uts": "", "/proc/self/ns/net": "",
	"/proc/sys/kernel/pid_max": "4194304\n", "/proc/sys/kernel/core_pattern": "core\n", "/proc/sys/user/max_user_namespaces": "1000\n",
	"/sys/fs/cgroup/cgroup.controllers": "cpuset cpu io memory pids\n",

	"/etc/cni/net.d/a.conflist": `{"name": "net", "plugins": [{"type": "bridge", "ipam": {"type": "host-local"}}, {"type": "portmap"}]}`,
	"/usr/lib/cni/bridge":       "#!", "/usr/lib/cni/host-local": "#!", "/opt/cni/bin/portmap": "#!", "/usr/sbin/iptables": "#!",

	"/proc/driver/nvidia/version":                     "NVRM version: NVIDIA UNIX Open Kernel Module for aarch64  999.1.02  Release Build\n",
	"/proc/driver/nvidia/gpus/0000:01:00/information": "Model: \t\t X\nDevice Minor: \t 3\n",
	"/usr/lib/aarch64-linux-gnu/libnvidia-ml.so.1":    "->libnvidia-ml.so.999.1.02", "/usr/lib/aarch64-linux-gnu/libnvidia-ml.so.999.1.02": "",
	"/dev/nvidiactl": "->/dev/null", "/dev/nvidia-uvm": "->/dev/null", "/dev/nvidia3": "->/dev/null", "/usr/bin/nvidia-modprobe": "#!",
}

func TestMachine(t *testing.T) {
	t.Parallel()
	const instance = "/proc/driver/nvidia/capabilities/gpu3/mig/gi1/access"
	for name, c := range map[string]struct {
		changes map[string]string
		want    string
	}{
		"healthy":      {nil, ""},
		"RHEL 8":       {map[string]string{"/proc/sys/kernel/osrelease": "4.18.0-553.el8", "/etc/debian_version": gone}, "error: too old for containers $ dnf upgrade"},
		"Debian 11":    {map[string]string{"/proc/sys/kernel/osrelease": "5.10.0-28"}, "error: too old for images $ apt-get"},
		"Ubuntu 22.04": {map[string]string{"/proc/sys/kernel/osrelease": "5.15.0-1"}, ""},
		"Ubuntu 20.04": {map[string]string{
			"/proc/sys/kernel/osrelease": "5.4.0-1", "/etc/os-release": "NAME=Ubuntu\nID=ubuntu\n",
		}, "error: too old for images $ linux-generic-hwe"},
		"no user namespaces": {map[string]string{"/proc/sys/user/max_user_namespaces": "0\n"}, "error: turned off $ user.max_user_namespaces="},
		"no seccomp":         {map[string]string{"/proc/self/status": "Name:\tmezzo\n"}, "warning: seccomp $ apt-get"},
		"few process IDs":    {map[string]string{"/proc/sys/kernel/pid_max": "32768\n"}, "warning: kernel.pid_max $ kernel.pid_max=1048576"},
		"core handler":       {map[string]string{"/proc/sys/kernel/core_pattern": "|/bin/apport"}, "warning: apport $ kernel.core_pattern=core"},
		"Raspberry Pi":       {map[string]string{"/sys/fs/cgroup/cgroup.controllers": "cpu pids"}, "error: cgroup_enable=memory $ /proc/cmdline"},
		"no cgroups":         {map[string]string{"/sys/fs/cgroup/cgroup.controllers": gone}, "error: no cgroups $ mount -t cgroup2"},
		"cgroups v1": {map[string]string{
			"/sys/fs/cgroup/cgroup.controllers": gone, "/sys/fs/cgroup/cpu/cgroup.procs": "", "/sys/fs/cgroup/cpuacct": "->cpu", "/sys/fs/cgroup/memory/cgroup.procs": "",
		}, "error: pids controller $ mount -t cgroup -o pids"},
		"no networks": {map[string]string{"/etc/cni/net.d/a.conflist": gone}, "warning: has no networks $ "},
		"set aside": {map[string]string{
			"/etc/cni/net.d/web.conf.bak": `{"name": "web", "type": "absent"}`, "/etc/cni/net.d/.old": `{"name": "old", "type": "absent"}`,
		}, ""},
		"Mesos's port mapper": {map[string]string{
			"/etc/cni/net.d/m.conf": `{"name": "m", "type": "mesos-cni-port-mapper", "delegate": {"type": "ptp"}}`,
		}, "error: /usr/lib/cni): ptp $ apt-get"},
		"no IPAM plugin":  {map[string]string{"/usr/lib/cni/host-local": "not executable"}, "error: host-local $ apt-get install containernetworking-plugins"},
		"no iptables":     {map[string]string{"/usr/sbin/iptables": gone}, "error: needs iptables $ apt-get install iptables"},
		"no GPU driver":   {map[string]string{"/proc/driver/nvidia/version": gone}, "error: isn't loaded $ modprobe nvidia"},
		"no NVML":         {map[string]string{"/usr/lib/aarch64-linux-gnu/libnvidia-ml.so.1": gone}, "error: driver_root $ ldconfig"},
		"driver upgraded": {map[string]string{"/proc/driver/nvidia/version": "NVRM version: NVIDIA UNIX x86_64 Kernel Module  998.5  Mon"}, "error: still 998.5 $ reboot"},
		"after a boot":    {map[string]string{"/dev/nvidia-uvm": gone}, "warning: /dev/nvidia-uvm $ nvidia-modprobe -u -c 0"},
		"no modprobe":     {map[string]string{"/dev/nvidia3": "a file", "/usr/bin/nvidia-modprobe": gone}, "error: /dev/nvidia3 $ install nvidia-modprobe && nvidia-modprobe -c 3"},
		"new MIG device":  {map[string]string{instance: "DeviceFileMinor: 21\n"}, "warning: nvidia-cap21 $ nvidia-modprobe -f " + instance},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := maps.Clone(healthy)
			maps.Copy(files, c.changes)
			m := machineWith(t, files)
			expect(t, c.want, m.checkKernel(true), m.checkSysctls(), m.checkCgroups(&cgroupSettings{"/sys/fs/cgroup"}),
				m.checkCNI(&cniSettings{"/etc/cni/net.d", []string{"/opt/cni/bin", "/usr/lib/cni"}}), m.checkGPUs(&gpuSettings{DriverRoot: "/"}))
		})
	}
}

func TestPluginsThatArentConfigured(t *testing.T) {
	t.Parallel()
	m := machineWith(t, healthy)
	expect(t, `warning: plugin "isolator" "gpu" $ `, withSettings(nil, m.checkGPUs))
	expect(t, `warning: plugin "isolator" "cgroups" $ `, withSettings(nil, m.checkCgroups))
	expect(t, "", withSettings(nil, m.checkCNI), machineWith(t, nil).checkGPUs(nil))
}

func TestFolderOfAnotherUser(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	s := &config.Settings{Master: &config.Master{DataDir: folder}}
	if err := os.Chown(folder, 12345, 12345); err != nil {
		t.Fatal(err)
	}
	expect(t, "warning: fine if the daemon runs as that user $ ls -ld", checkFolders(s))
	if err := os.Chmod(folder, 0o777); err != nil {
		t.Fatal(err)
	}
	found := checkFolders(s)
	expect(t, "error: all users can write $ chmod 711", found)
	if strings.Contains(found[0].Fix, "chown") {
		t.Errorf("the fix changes the owner: %s", found[0].Fix)
	}
}
