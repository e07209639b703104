//go:build linux

package nemesis

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// machineDir has a machine's configuration and data. It's on the machine's own disk.
const machineDir = "/var/lib/mezzo"

// machine has its own network, processes, mounts, host name and disk. Its programs are in /mnt.
type machine struct {
	t       *testing.T
	number  int
	name    string
	network *network
	// disk is the file that holds the machine's file system. trusted is the path of the certificates that the machine trusts.
	disk, trusted string
	// share is a folder that all machines have at /srv, like a network file system.
	share string
	// logs is a folder outside the machine's disk, so that a fault can't lose a log.
	logs string
	// bin is the folder with the programs that the operator has installed by hand.
	bin string
	// first is the machine's first process, or nil while the machine is off.
	first *exec.Cmd
	// member is set while the machine belongs to the cluster.
	member bool
}

// mountPrograms shows the programs in $bin at /mnt. What an upgrade changes there goes to the machine's disk, so faults can hit it.
const mountPrograms = `changes=/var/lib/programs$bin
mkdir -p "$changes/upper" "$changes/work"
sync -f /var/lib
mount -t overlay -o "lowerdir=$bin,upperdir=$changes/upper,workdir=$changes/work" overlay /mnt`

// bootScript runs as a machine's first process. It mounts the disk with noauto_da_alloc, because ext4 would otherwise
// flush some files on its own and hide a missing fsync.
const bootScript = `
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /run
mount -o loop,noauto_da_alloc "$disk" /var/lib
` + mountPrograms + `
mount --bind "$share" /srv
mount --bind "$trusted" /etc/ssl/certs/ca-certificates.crt
echo "$name" >/proc/sys/kernel/hostname
cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
echo up
set +e
while :; do sleep infinity & wait; done
`

// powerOn boots the machine, without any daemon.
func (m *machine) powerOn() {
	first := exec.Command("bash", "-ec", bootScript)
	first.Env = append(cluster.Environment(), "disk="+m.disk, "bin="+m.bin, "trusted="+m.trusted, "share="+m.share, "name="+m.name)
	first.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS, Unshareflags: syscall.CLONE_NEWNS,
	}
	out, err := first.StdoutPipe()
	must(m.t, err)
	first.Stderr = first.Stdout
	must(m.t, first.Start())
	m.first = first
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "up\n" {
		m.t.Fatalf("%s doesn't boot: %s", m.name, line)
	}
	m.network.plug(m.number, first.Process.Pid)
}

// powerOff ends all processes at once. What they have written still reaches the disk, unless dropWrites came first.
func (m *machine) powerOff() {
	if m.first == nil {
		return
	}
	m.network.unplug(m.number)
	must(m.t, m.first.Process.Kill())
	_ = m.first.Wait() // it was killed
	m.first = nil
	for _, found := range instanceAttribute.FindAllStringSubmatch(m.log("agent"), -1) {
		removeCgroups("mezzo/" + found[1])
	}
	cluster.Eventually(m.t, "the disk of "+m.name+" is free", func() error {
		if devices := shell(m.t, "losetup --associated %q", m.disk); devices != "" {
			return fmt.Errorf("it's still attached: %s", devices)
		}
		return nil
	})
}

var instanceAttribute = regexp.MustCompile(` instance=(\w+)`)

// removeCgroups removes a tree of empty cgroups, as a reboot would. The test has its own cgroup namespace, so it sees only its own.
func removeCgroups(path string) {
	roots, _ := filepath.Glob("/sys/fs/cgroup/*/" + path)
	roots = append(roots, "/sys/fs/cgroup/"+path)
	_ = exec.Command("find", append(roots, "-depth", "-type", "d", "-delete")...).Run() // some roots don't exist
}

// dropWrites makes the disk lose everything that wasn't synced, and refuse further writes.
func (m *machine) dropWrites() { m.onDisk("xfs_io -x -c shutdown /var/lib") }

// onDisk is like do, but first checks that /var/lib is the machine's own disk. Use it for scripts that would damage any other disk.
func (m *machine) onDisk(script string) {
	m.do(`[ "$(losetup --noheadings --output BACK-FILE "$(findmnt -fno SOURCE --mountpoint /var/lib)")" -ef %q ]; %s`, m.disk, script)
}

// try runs a script on the machine, and returns its output.
func (m *machine) try(format string, args ...any) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTime)
	defer cancel()
	script := fmt.Sprintf(format, args...)
	cmd := exec.CommandContext(ctx, "nsenter", "--target", strconv.Itoa(m.first.Process.Pid), "--net", "--mount", "--uts", "--pid", "sh", "-ec", script)
	cmd.Env = []string{"HOME=/var/lib/home", "PATH=/mnt:/usr/sbin:/usr/bin:/sbin:/bin", "dir=" + machineDir}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on %s: %s: %w: %s", m.name, script, err, out)
	}
	return string(out), err
}

// do is like try, for a script that must succeed.
func (m *machine) do(format string, args ...any) string {
	m.t.Helper()
	out, err := m.try(format, args...)
	must(m.t, err)
	return out
}

// path returns where the test finds one of the machine's files.
func (m *machine) path(file string) string {
	return fmt.Sprintf("/proc/%d/root%s", m.first.Process.Pid, file)
}

// read returns the text in one of the machine's files, or "" if there is none.
func (m *machine) read(file string) string {
	text, _ := os.ReadFile(m.path(file))
	return strings.TrimSpace(string(text))
}

// log returns the output of a daemon ("master", "agent" or "jobs"), or of the command that runs the daemons ("command").
func (m *machine) log(name string) string {
	text, _ := os.ReadFile(filepath.Join(m.logs, name+".log")) // not every machine has every daemon
	return string(text)
}

// launch starts `mezzo cluster init` or `join` in the background. That command runs the daemons, and restarts those that fail.
func (m *machine) launch(arguments string) {
	m.do(`mkdir -p $HOME $dir
		ln -sfn %q $dir/logs
		mezzo cluster %s --address %s --resources %q --dir $dir --foreground >/run/report 2>>$dir/logs/command.log </dev/null &
		echo $! >/run/command.pid`, m.logs, arguments, ip(m.number), machineResources)
}

// launched reports whether the command that launch started is still running.
func (m *machine) launched() bool {
	pid := m.read("/run/command.pid")
	return pid != "" && cluster.Exists(m.path("/proc/"+pid))
}

// awaitReport waits until the command that launch started reports that the machine is ready.
func (m *machine) awaitReport() error {
	for m.read("/run/report") == "" {
		if !m.launched() {
			log := m.log("command")
			return fmt.Errorf("%s isn't ready: %s", m.name, log[max(0, len(log)-500):])
		}
		time.Sleep(100 * time.Millisecond)
	}
	m.member = true
	return nil
}

// revive starts the daemons unless they are running, as a machine's init system would.
func (m *machine) revive() {
	if m.member && m.first != nil && !m.launched() {
		m.launch("join")
	}
}

// signalAll sends a signal to all processes in the machine's PID namespace but the first.
func (m *machine) signalAll(signal string) {
	if m.first != nil {
		m.do("[ $(hostname) = %s ]; kill -%s -1", m.name, signal)
	}
}

// killDaemon kills the named daemon ("master", "agent" or "jobs"), if the machine runs it.
func (m *machine) killDaemon(name string) {
	if m.first != nil {
		_, _ = m.try("kill -KILL $(cat $dir/%s.pid)", name) // another fault may have ended it
	}
}

// processes returns the IDs of the machine's processes by their names. It leaves out those that only keep the machine on.
func (m *machine) processes() map[string][]string {
	all := map[string][]string{}
	for line := range strings.Lines(m.do("exec ps -e -o pid=,comm=")) {
		pid, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name != "bash" && name != "sleep" && name != "ps" {
			all[name] = append(all[name], pid)
		}
	}
	return all
}
