//go:build deployment

package deployment

import (
	"fmt"
	"path/filepath"
)

// bootVirtual starts two virtual machines, which get the addresses 10.0.0.1 and 10.0.0.2.
func (s *site) bootVirtual(first, second string) {
	s.t.Helper()
	// A reboot can drop a connection silently, so ssh needs timeouts.
	s.run(`printf '%s\n' 'ConnectTimeout 60' 'ServerAliveInterval 10' 'ServerAliveCountMax 18' >>~/.ssh/config`)
	for i, name := range []string{first, second} {
		s.start(fmt.Sprintf("unshare --mount virtual-machine %s %d %s", name, i+1, s.t.TempDir()))
	}
	s.awaitOutput("for n in 1 2; do ssh -F ~/.ssh/config 10.0.0.$n systemctl is-system-running --wait; done", "running\nrunning")
}

// reboot reboots both machines, and waits until all their units have started.
func (s *site) reboot() {
	s.t.Helper()
	s.onBoth("touch /run/old; systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
	s.awaitOutput("for n in 1 2; do ssh -F ~/.ssh/config 10.0.0.$n '[ ! -e /run/old ] && systemctl is-system-running --wait'; done",
		"running\nrunning")
}

// onBoth runs commands on both machines at once.
func (s *site) onBoth(commands string) {
	s.t.Helper()
	s.run(`printf '%s\n' 1 2 | xargs -P 2 -I NUMBER ssh -F ~/.ssh/config 10.0.0.NUMBER "set -e; $2"`, commands)
}

// awaitOutput repeats a command until its output equals want. The timeout is long enough for emulated machines.
func (s *site) awaitOutput(command, want string) {
	s.t.Helper()
	s.run(`until out=$(eval "$2" 2>&1) && [[ $out == "$3" ]]; do ((SECONDS < 420)) || { echo "$out"; exit 1; }; sleep 3; done`, command, want)
}

// logIfFailed shows the machines' consoles, units and logs.
func (s *site) logIfFailed() {
	if s.t.Failed() {
		s.t.Log(s.run(`find ~ -maxdepth 1 -name "*.log" -exec tail -n 5 {} + # only virtual machines have consoles
			for n in 1 2; do ssh -F ~/.ssh/config 10.0.0.$n "systemctl --failed; journalctl -n 15 -o cat -u 'mezzo-*'" || true; done`))
	}
}

func (s *site) testdata() string {
	s.t.Helper()
	folder, err := filepath.Abs("testdata")
	must(s.t, err)
	return folder
}
