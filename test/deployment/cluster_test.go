//go:build deployment

package deployment

import (
	"fmt"
	"strings"
	"testing"
)

// runJob runs a batch job, and waits until it has ended.
const runJob = `printf 'job "once" {\n type = "batch"\n task {\n command = "true"\n }\n}\n' | mezzo job run -`

// units prints whether a machine's master, job scheduler and agent run, and whether they start at boot.
func (s *site) units(number int) string {
	s.t.Helper()
	const script = `for unit in mezzo-master mezzo-jobs mezzo-agent; do echo $(systemctl is-active $unit)/$(systemctl is-enabled $unit); done`
	return strings.Join(strings.Fields(s.on(number, script)), " ")
}

// Three machines with the package form a cluster under systemd. They survive an upgrade, and two of them leave again.
func TestInitJoinAndLeave(t *testing.T) {
	const on, off = "active/enabled", "inactive/disabled"
	s := newSite(t)
	s.boot("first", "second", "third")
	for number := 1; number <= 3; number++ {
		s.on(number, "dpkg --install /releases/1.0.0/*.deb")
	}
	expectUnits := func(number int, want ...string) {
		t.Helper()
		if got := s.units(number); got != strings.Join(want, " ") {
			t.Fatalf("the units of machine %d are %s, want %s", number, got, want)
		}
	}
	join := func(number int, flags string) (token string) {
		t.Helper()
		token = strings.TrimSpace(s.on(1, "mezzo cluster token "+flags+" 2>/dev/null"))
		s.on(number, fmt.Sprintf("mezzo cluster join %s --address 10.0.0.%d", token, number))
		return token
	}

	s.expect(s.on(1, "mezzo cluster init --address 10.0.0.1"), `mezzo cluster join mezzo-agent\.`, 1)
	s.expect(s.on(1, runJob), "once: run 1 succeeded", 1)
	join(2, "--master")
	token := join(3, "--uses unlimited")
	expectUnits(1, on, on, on)
	expectUnits(2, on, on, on)
	expectUnits(3, off, off, on)
	s.expect(s.on(1, "mezzo wait --agents 3 >/dev/null; mezzo master list"), "2 of 2 healthy", 1)
	s.expect(s.on(3, "grep -rlsF "+token+" /etc/mezzo /var/lib/mezzo /var/log /root || true"), "/", 0)
	s.expect(s.on(3, "mezzo cluster join --output json"), `"changed": ?false`, 1)

	s.upgradeWithDpkg()
	s.applyGoodAndBadFile()

	for number := 3; number >= 2; number-- {
		s.on(number, "mezzo cluster leave --yes")
		expectUnits(number, off, off, off)
		s.expect(s.on(number, "ps -e -o comm"), `(?m)mezzo|^sleep|^isolator|^authorizer`, 0)
	}
	s.expect(s.on(1, "mezzo master list"), "1 of 1 healthy", 1)
	s.expect(s.on(1, strings.Replace(runJob, "once", "alone", 1)), "alone: run 1 succeeded", 1)

	// A machine that has left can rejoin, even with a different set of daemons.
	join(2, "--uses 1")
	expectUnits(2, off, off, on)
	s.on(1, "mezzo wait --agents 2")
}

// upgradeWithDpkg installs a new package on three machines, masters first. That must restart all daemons but the job schedulers,
// which wait for `mezzo cluster upgrade`. The daemons keep using the files that init and join wrote.
func (s *site) upgradeWithDpkg() {
	s.t.Helper()
	const schedulers = "for n in 1 2; do ssh -F ~/.ssh/config 10.0.0.$n systemctl show -P MainPID mezzo-jobs; done"
	tasks, before := s.keepBusy(3), s.run(schedulers)
	for _, machine := range []struct{ number, reminders int }{{2, 1}, {1, 1}, {3, 0}} {
		printed := s.on(machine.number, "dpkg --force-confold --install /releases/1.1.0/*.deb; mezzo cluster join")
		s.expect(printed, `scheduler still runs the previous version.*"mezzo cluster upgrade"`, machine.reminders)
		s.expectRunning(machine.number, "1.1.0", "agent")
	}
	s.expect(s.run(schedulers), "^"+before+"$", 1)
	s.expect(s.on(1, "mezzo status || true"), "the daemons run different versions", 1) // these machines may lack WireGuard

	s.t.Log(s.on(1, "mezzo cluster upgrade --yes --healthy-for 2s"))
	for number := 1; number <= 2; number++ {
		s.expectRunning(number, "1.1.0", "master", "jobs")
	}
	s.expectTasks(tasks)
}

// applyGoodAndBadFile checks that systemd restarts the daemons of three machines with the cluster's file, and that an agent
// that doesn't start goes back by itself. The task on each machine must outlive both.
func (s *site) applyGoodAndBadFile() {
	s.t.Helper()
	const (
		apply = "printf '%s' | mezzo cluster apply - --yes --healthy-for 2s 2>&1"
		good  = `machines "all" {\nmaster { cluster = "renamed" }\nagent { executor_environment_variables = { MARK = "good" } }\n}\n`
		bad   = `machines "bad" {\nhosts = ["second"]\nplugin "logger" "otlp" {\nconfig { endpoint = "nonsense" }\n}\n}\n`
	)
	var tasks []string
	for number := 1; number <= 3; number++ {
		tasks = append(tasks, s.on(number, "pgrep -x sleep"))
	}
	s.on(1, fmt.Sprintf(apply, good))
	s.expect(s.on(1, fmt.Sprintf(apply, strings.Replace(good, `"good"`, `"bad"`, 1)+bad)+" || true"), "are back at revision 1", 1)
	for i, host := range []string{"first", "second", "third"} {
		s.expect(s.on(1, "mezzo run --constraint hostname="+host+" -- printenv MARK"), `(?m)^good$`, 1)
		s.expect(s.on(i+1, "pgrep -x sleep"), tasks[i], 1)
	}
	status := s.on(1, "mezzo status || true") // these machines may lack WireGuard, which is a problem of its own
	s.expect(status, `Settings: +revision 1 of the cluster's file`, 1)
	s.expect(status, `Problem:.*revision`, 0)
}
