//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// step is a code block of a guide.
type step struct {
	machines []string
	file     string // where the text goes; "" for commands
	text     string
	output   string // what the commands must print
}

var (
	machineName = regexp.MustCompile("`(master[123]|agent1)`")
	filePath    = regexp.MustCompile("`(/etc/[^`]+)`")
)

// steps reads the code blocks below a heading, or above the first if it's empty. The paragraph before a block names the machines, or else it is for all of
// them, and the file that the block belongs into.
func steps(t *testing.T, guide, heading string, all ...string) []step {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(cluster.Suite.Root, guide))
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if heading == "" {
		section = string(text)
	} else if !found {
		t.Fatalf("%s has no section %q", guide, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	var out []step
	parts := strings.Split(section, "```")
	for i := 1; i < len(parts); i += 2 {
		language, code, _ := strings.Cut(parts[i], "\n")
		paragraphs := strings.Split(strings.TrimSpace(parts[i-1]), "\n\n")
		before := paragraphs[len(paragraphs)-1]
		s := step{text: code}
		for _, m := range machineName.FindAllStringSubmatch(before, -1) {
			s.machines = append(s.machines, m[1])
		}
		if s.machines == nil {
			s.machines = all
		}
		switch language {
		case "sh":
			out = append(out, s)
		case "hcl":
			s.file = filePath.FindStringSubmatch(before)[1]
			out = append(out, s)
		case "text":
			out[len(out)-1].output = code
		default:
			t.Fatalf("%s has a block of %q", guide, language)
		}
	}
	return out
}

// machines are network, mount and UTS namespaces, by name.
type machines struct {
	t    *testing.T
	dir  string // has a file for each address, with the machine's pid
	pids map[string]int
}

// startMachines starts machines, which are connected by a bridge on the first one.
func startMachines(t *testing.T, names ...string) *machines {
	t.Helper()
	m := &machines{t: t, dir: t.TempDir(), pids: map[string]int{}}
	for i, name := range names {
		cmd := exec.Command("unshare", "--mount", "--net", "--uts", "bash", "testdata/machine", name)
		cmd.Env, cmd.Stderr = m.environment(), os.Stderr
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.stop(name); _ = cmd.Process.Kill(); _ = cmd.Wait() })
		m.pids[name] = cmd.Process.Pid
		if _, err := out.Read(make([]byte, 16)); err != nil {
			t.Fatalf("set up %s: %v", name, err)
		}
		cluster.Write(t, m.dir, fmt.Sprintf("10.0.0.%d", i+1), fmt.Sprint(cmd.Process.Pid))
	}
	if len(names) > 1 {
		m.run(names[0], "ip link add eth0 type bridge")
		for _, name := range names[1:] {
			m.run(names[0], fmt.Sprintf("ip link add name to-%s master eth0 up type veth peer name eth0 netns %d", name, m.pids[name]))
		}
		for i, name := range names {
			m.run(name, fmt.Sprintf("ip address add 10.0.0.%d/24 dev eth0 && ip link set eth0 up", i+1))
		}
	}
	return m
}

func (m *machines) environment() []string {
	return append(cluster.Environment(), "MACHINES="+m.dir, "REPOSITORY="+cluster.Suite.Root)
}

// typed runs commands as if they were typed into the machine's shell: the folder and the variables are those that earlier
// commands have left.
const typed = `HOME=/root; cd; PATH=/usr/local/bin:/mnt/bin:$PATH
[ ! -e /run/shell ] || . /run/shell
set -e
eval "$1"
{ export -p; echo "cd '$PWD'"; } >/run/shell`

// run runs commands on a machine and returns what they print. If one fails, the test does.
func (m *machines) run(machine, commands string) string {
	m.t.Helper()
	var out bytes.Buffer
	cmd := exec.Command("nsenter", "-t", fmt.Sprint(m.pids[machine]), "--mount", "--net", "--uts", "bash", "-c", typed, "bash", commands)
	cmd.Env, cmd.Stdout, cmd.Stderr = m.environment(), &out, &out
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	limit := time.AfterFunc(3*time.Minute, func() { _ = cmd.Process.Kill() })
	defer limit.Stop()
	if err := cmd.Wait(); err != nil {
		m.t.Errorf("on %s: %v\n%s\n%s", machine, err, commands, &out)
	}
	return out.String()
}

// stop ends the daemons, an agent with its tasks.
func (m *machines) stop(machine string) {
	m.t.Helper()
	logs := m.run(machine, "systemctl stop mezzo-agent mezzo-master; cat /run/*.log")
	if m.t.Failed() {
		m.t.Logf("the logs on %s:\n%s", machine, logs[max(0, len(logs)-6000):])
	}
}

// follow does what a guide says, word for word.
func (m *machines) follow(steps []step) {
	m.t.Helper()
	for _, s := range steps {
		for _, machine := range s.machines {
			if s.file != "" {
				m.run(machine, fmt.Sprintf("cat >%s <<'EOF'\n%sEOF", s.file, s.text))
			} else if got := m.run(machine, s.text); !strings.Contains(got, s.output) {
				m.t.Errorf("on %s\n%s\nprints\n%s\nand not\n%s", machine, s.text, got, s.output)
			}
			if m.t.Failed() {
				m.t.FailNow()
			}
		}
	}
}

// setUpCluster follows docs/manual-setup.md on master1 and agent1.
func (m *machines) setUpCluster() {
	m.t.Helper()
	for _, section := range []string{
		"Install", "Create certificates and a login", "Configure the daemons", "Start it", "Run something", "Give a team access",
	} {
		m.follow(steps(m.t, "docs/manual-setup.md", section, "master1", "agent1"))
	}
}

// Two machines become a cluster with TLS and authentication, as docs/manual-setup.md says. Frameworks can log in, and tasks
// survive when the master is restored from a backup.
func TestOperatorsGuide(t *testing.T) {
	t.Parallel()
	m := startMachines(t, "master1", "agent1")
	m.setUpCluster()
	if got := m.run("agent1", "mezzo agents"); !strings.Contains(got, "agent1") {
		t.Errorf("agents: %s", got)
	}
	if got := m.run("master1", "$REPOSITORY/bin/framework --tasks 2 --user nobody"); strings.Count(got, "TASK_FINISHED") != 2 {
		t.Errorf("the example framework: %s", got)
	}
	m.run("master1", "mezzo run --name survivor -- 'sleep 1000' >/dev/null 2>&1 & echo $! >/run/survivor; until mezzo ps | grep -q 'survivor.*RUNNING'; do sleep 0.1; done")
	m.follow(steps(t, "docs/manual-backup.md", "Copy a single master", "master1"))
	if got := m.run("master1", "mezzo wait; mezzo ps"); !strings.Contains(got, "survivor") || !strings.Contains(got, "RUNNING") {
		t.Errorf("after the master was restored: %s", got)
	}
	m.run("master1", "(umask 077; systemctl restart mezzo-master); mezzo wait") // plugins must reach their sockets nevertheless
	m.run("master1", "mezzo kill survivor; tail --pid=$(cat /run/survivor) -f /dev/null")
}

// One machine becomes a cluster, as docs/install.md says. Installing again keeps the operator's files.
func TestReadme(t *testing.T) {
	t.Parallel()
	m := startMachines(t, "here")
	m.follow(steps(t, "docs/install.md", "Install from source", "here"))
	if got := m.run("here", "mezzo run -- 'echo again'"); !strings.Contains(got, "again") {
		t.Errorf("after the restart: %s", got)
	}
	m.run("here", "grep kernel.pty.max /usr/local/lib/sysctl.d/60-mezzo.conf")
	m.run("here", "[ ! -L /usr/local/bin/mezzo ] && /usr/local/lib/mezzo/mezzo config validate /etc/mezzo/agent.hcl") // for SELinux, and for older units
	m.run("here", "echo '# edited' >>/etc/mezzo/agent.hcl; cd /etc/mezzo/policies; mv main.rego authz.rego; cd; make install")
	m.run("here", "grep edited /etc/mezzo/agent.hcl; [ ! -e /etc/mezzo/policies/main.rego ]; mezzo config validate /etc/mezzo/agent.hcl")
}
