//go:build deployment

package deployment

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// One command upgrades machines that dpkg and rpm have installed, and one reboots them. The upgrade runs on a master's machine,
// whose programs it replaces.
func TestUpgradeAndReboot(t *testing.T) {
	s := newSite(t)
	defer s.logIfFailed()
	s.boot("first", "second", "third")
	s.on(1, "dpkg --install /releases/1.0.0/*.deb")
	s.on(2, "dpkg --install /releases/1.0.0/*.deb")
	s.run("ssh -F ~/.ssh/config 10.0.0.3 bash <$2/provide-systemd", s.testdata())
	s.on(3, "rpm --install /releases/1.0.0/*.rpm")
	s.setUp("--master", "--master")
	tasks := s.keepBusy(3)

	s.step("upgrade without the rpm")
	const upgrade = "mezzo cluster upgrade --yes --healthy-for 2s /releases/1.1.0/*.deb"
	s.expect(s.on(1, "if "+upgrade+"; then false; fi"), `third: the machine needs a package with a name like \S+\.rpm`, 1)
	s.expectInstalled(1, "deb", "1.0.0")
	s.expectRunning(2, "1.0.0", "master", "agent", "jobs")

	s.step("upgrade")
	t.Log(s.on(1, upgrade+" /releases/1.1.0/*.rpm"))
	for i, format := range []string{"deb", "deb", "rpm"} {
		s.expectInstalled(i+1, format, "1.1.0")
		s.expectRunning(i+1, "1.1.0", "master", "agent", "jobs")
	}
	s.expectTasks(tasks)

	s.step("reboot the machine that asks for it")
	s.on(3, "touch /run/reboot-required")
	s.rebootCluster("--if-needed", false, false, true)
	s.expectTasks(tasks[:2])
	s.expectRunning(3, "1.1.0", "master", "agent", "jobs")
}

// From a laptop, one command upgrades two virtual machines while their tasks run, and one reboots them into the new release.
func TestVirtualUpgradeAndReboot(t *testing.T) {
	const patience = " --timeout 10m" // the machines may be emulated
	raiseCPUWeight(t)
	s := newSite(t)
	defer s.logIfFailed()
	s.step("boot and install")
	s.bootVirtual("first", "second")
	s.onBoth("dpkg --install *.deb")
	s.setUp("--uses 1")
	tasks := s.keepBusy(2)

	s.step("upgrade")
	t.Log(s.run("bin/mezzo cluster upgrade --yes $MEZZO_RELEASES/1.1.0/*.deb" + patience))
	expectUpgraded := func() {
		t.Helper()
		s.expectInstalled(1, "deb", "1.1.0")
		s.expectInstalled(2, "deb", "1.1.0")
		s.expectRunning(1, "1.1.0", "master", "agent", "jobs")
		s.expectRunning(2, "1.1.0", "agent")
	}
	expectUpgraded()
	s.expectTasks(tasks)

	s.step("reboot")
	s.rebootCluster(patience, true, true)
	expectUpgraded()
	s.run("bin/mezzo status")
}

// setUp starts a cluster on the first machine, and signs in to it. Each further machine joins with a token that has the given flags.
func (s *site) setUp(tokens ...string) {
	s.t.Helper()
	s.step("init and join")
	login := loginLine.FindString(s.on(1, "mezzo cluster init --address 10.0.0.1"))
	s.run("ssh -F ~/.ssh/config 10.0.0.1 cat /etc/mezzo/admin-secret >~/secret; bin/" + login + " --principal admin --secret-file ~/secret")
	for i, flags := range tokens {
		token := strings.TrimSpace(s.run("bin/mezzo cluster token " + flags + " 2>/dev/null"))
		s.on(i+2, fmt.Sprintf("mezzo cluster join %s --address 10.0.0.%d", token, i+2))
	}
}

// findTask prints the process ID of keepBusy's task.
const findTask = "pgrep -fx 'sleep 10000'"

// keepBusy starts a task on each machine, and returns their process IDs.
func (s *site) keepBusy(machines int) (tasks []string) {
	s.t.Helper()
	s.on(1, `printf 'job "everywhere" {\n type = "system"\n task {\n command = "exec sleep 10000"\n }\n}\n' | mezzo job run -`)
	for number := 1; number <= machines; number++ {
		tasks = append(tasks, s.awaitTask(number))
	}
	return tasks
}

func (s *site) awaitTask(number int) string {
	s.t.Helper()
	s.await(fmt.Sprintf("ssh -F ~/.ssh/config 10.0.0.%d %q", number, findTask))
	return s.on(number, findTask)
}

// expectTasks checks that the first machines still run the processes that keepBusy has found.
func (s *site) expectTasks(tasks []string) {
	s.t.Helper()
	for i, task := range tasks {
		s.expect(s.on(i+1, findTask), "^"+task+"$", 1)
	}
}

// expectRunning checks the version of a machine's programs, and that its daemons run those.
func (s *site) expectRunning(number int, version string, daemons ...string) {
	s.t.Helper()
	programs := map[string]string{"master": "mezzod", "agent": "mezzod", "jobs": "mezzo-jobs"}
	s.expect(s.on(number, "/usr/lib/mezzo/mezzod --version"), regexp.QuoteMeta("v"+version), 1)
	for _, daemon := range daemons {
		s.on(number, "cmp /proc/$(systemctl show -P MainPID mezzo-"+daemon+")/exe /usr/lib/mezzo/"+programs[daemon])
	}
}

// expectInstalled checks the version in the database of dpkg or rpm, and that the files outside /etc are that package's.
func (s *site) expectInstalled(number int, format, version string) {
	s.t.Helper()
	printed := s.on(number, map[string]string{
		"deb": `dpkg-query --show --showformat '${Status} ${Version}\n' mezzo; dpkg --verify mezzo`,
		"rpm": `rpm --query --queryformat 'installed %{VERSION}\n' mezzo; rpm --verify --noconfig --noghost mezzo`,
	}[format])
	s.expect(printed, `^(install ok )?installed `+regexp.QuoteMeta(version)+`\n`, 1)
	s.expect(printed, " /usr/", 0)
}

// rebootCluster runs `mezzo cluster reboot`, and checks for each machine whether it has booted again, and that it takes tasks.
func (s *site) rebootCluster(flags string, want ...bool) {
	s.t.Helper()
	const readID = "cat /proc/sys/kernel/random/boot_id"
	var before []string
	for i := range want {
		before = append(before, s.on(i+1, readID))
	}
	s.t.Log(s.run("bin/mezzo cluster reboot --yes --healthy-for 2s " + flags))
	for i := range want {
		if got := s.on(i+1, readID) != before[i]; got != want[i] {
			s.t.Fatalf("machine %d has rebooted: %t, want %t", i+1, got, want[i])
		}
		s.awaitTask(i + 1)
		s.on(i+1, "systemctl is-active mezzo-agent")
		s.run(fmt.Sprintf("bin/mezzo run --constraint hostname=%s -- true", strings.TrimSpace(s.on(i+1, "hostname"))))
	}
}
