//go:build deployment

package deployment

import (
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
)

// site is an operator's shell in a checkout, on a network with the machines.
type site struct {
	t    *testing.T
	home string
}

func newSite(t *testing.T) *site {
	s := &site{t, t.TempDir()}
	s.run(`repository=$(realpath ../..)
		ip link set lo up; ip link add cluster up type bridge; ip address add 10.0.0.254/24 dev cluster
		mkdir ~/.ssh ~/checkout; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/key
		printf '%s\n' "IdentityFile $HOME/.ssh/key" 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR' >~/.ssh/config
		export ANSIBLE_SSH_ARGS="-F $HOME/.ssh/config -o ControlMaster=auto -o ControlPersist=15" ANSIBLE_PIPELINING=1 ANSIBLE_TIMEOUT=60
		export PATH=$PWD/testdata:$PATH LC_ALL=C.UTF-8 MEZZO_CONFIG_DIR=$HOME/logins
		cd ~/checkout; cp -r $repository/deploy .; ln -s $repository/bin .; ln -s $MEZZO_RELEASES/1.0.0 dist`)
	t.Cleanup(func() { s.run("ip link delete cluster") })
	return s
}

// typed runs commands with the folder, the variables and the functions that earlier ones have left.
const typed = `[ ! -e ~/shell ] || . ~/shell
set -e
eval "$1"
{ export -p; declare -f; echo "cd '$PWD'"; } >~/shell`

func (s *site) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-c", typed, "bash"}, args...)...)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), "HOME="+s.home), time.Minute
	return cmd
}

// run runs commands and returns what they print. They see further arguments from $2 on. If one fails, the test ends.
func (s *site) run(args ...string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Minute) // an upgrade of emulated machines takes half of that
	defer cancel()
	out, err := s.command(ctx, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s\n%v\n%s", args, err, out[max(0, len(out)-5000):])
	}
	return string(out)
}

// start runs a command until the test ends.
func (s *site) start(command string) {
	s.t.Helper()
	cmd := s.command(s.t.Context(), "exec "+command)
	cmd.Stderr = s.t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() })
}

// boot starts machines, which get the addresses from 10.0.0.1 on.
func (s *site) boot(names ...string) {
	s.t.Helper()
	for i, name := range names {
		s.start(fmt.Sprintf("unshare --mount machine %s %d %s", name, i+1, s.t.TempDir()))
	}
	for i := range names {
		s.await(fmt.Sprintf("ssh -F ~/.ssh/config 10.0.0.%d systemctl is-active rc-local", i+1))
	}
}

// await repeats a command until it succeeds.
func (s *site) await(command string) {
	s.t.Helper()
	s.run(`until out=$(eval "$2" 2>&1); do ((SECONDS < 120)) || { echo "$out"; exit 1; }; sleep 1; done`, command)
}

// on runs commands on the machine with a number.
func (s *site) on(number int, commands string) string {
	s.t.Helper()
	return s.run(`ssh -F ~/.ssh/config 10.0.0.$2 "set -e; $3" ||
		{ ssh -F ~/.ssh/config 10.0.0.$2 journalctl -n 15 -o cat -u 'mezzo-*'; exit 1; }`, strconv.Itoa(number), commands)
}

var codeBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// follow runs the commands below a heading of the guide, word for word.
func (s *site) follow(heading string) (out string) {
	s.t.Helper()
	guide, err := os.ReadFile(filepath.Join("..", "..", "docs", "deployment.md"))
	_, section, found := strings.Cut(string(guide), "# "+heading+"\n")
	if !found {
		s.t.Fatalf("the guide has no section %q: %v", heading, err)
	}
	section, _, _ = strings.Cut(section, "\n##")
	s.t.Log(heading)
	for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
		out += s.run(block[1])
	}
	return out
}

// expect checks that a text matches a regular expression so many times.
func (s *site) expect(text, pattern string, times int) {
	s.t.Helper()
	if got := len(regexp.MustCompile(pattern).FindAllString(text, -1)); got != times {
		s.t.Fatalf("%q matches %d times, not %d:\n%s", pattern, got, times, text)
	}
}
