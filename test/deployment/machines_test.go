//go:build deployment

package deployment

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// The numbers of the virtual machines. master1 has Docker, ufw and systemd-resolved.
// agent1 has firewalld, dnsmasq, iptables rules that end by rejecting everything, and a kernel without the module nft_socket.
const master1, agent1 = 1, 2

const stopFirewalls = "systemctl stop firewalld; netfilter-persistent flush"

var (
	joinLine  = regexp.MustCompile(`mezzo cluster join mezzo-agent\.\S+`)
	loginLine = regexp.MustCompile(`mezzo login \S+ --fingerprint \S+`)
	opening   = regexp.MustCompile(`On this machine, (\S+) blocks .*\n\n  (.+)`)
)

// The README's commands form a cluster from two machines that already run other software. A project survives reloads and a reboot.
func TestMachines(t *testing.T) {
	s := newSite(t)
	defer s.logIfFailed()
	s.installMachines()
	s.formCluster()
	project := s.runProject()
	s.checkModules()
	s.checkDoctor()
	s.checkDocker()
	s.checkNoRouting()
	s.disturb(project)
}

// Leaving the cluster returns both machines to their original state. The cluster is then restored on master1 from a backup.
func TestLeaving(t *testing.T) {
	s := newSite(t)
	defer s.logIfFailed()
	s.installMachines()
	before := [...]state{master1: s.state(master1), agent1: s.state(agent1)}
	s.formCluster()
	project := s.runProject()
	s.leave(before)
	s.restore(project)
}

func (s *site) installMachines() {
	raiseCPUWeight(s.t)
	s.serveOutside()
	s.step("boot and install")
	s.bootVirtual("master1", "agent1")
	s.on(master1, "ufw allow ssh; ufw --force enable")
	s.onBoth("dpkg --install *.deb; sysctl --load /usr/lib/sysctl.d/60-mezzo.conf") // apply the package's limits without a reboot
	s.checkDocker()
}

func (s *site) formCluster() {
	s.step("init and join")
	printed := s.on(master1, "mezzo cluster init --address master1")
	s.openFirewalls(master1, printed, "ufw")
	printed = s.on(agent1, joinLine.FindString(printed)+" --address agent1")
	s.openFirewalls(agent1, printed, "firewalld", "iptables")
	s.checkFirewallsAreOn()
}

func (s *site) runProject() project {
	s.step("run a Compose project")
	s.run("tar -C $2 -c shop | ssh -F ~/.ssh/config 10.0.0.1 tar -x", s.testdata())
	s.expect(s.on(master1, "cd shop; mezzo job run compose.yaml"), `port 8080 is at \S+:8080`, 2)
	p := s.findProject()
	s.awaitProject(p)
	return p
}

// checkModules checks that only master1 uses the nftables "socket" expression.
func (s *site) checkModules() {
	s.t.Helper()
	s.expect(s.on(master1, "cat /proc/modules"), `(?m)^nft_socket `, 1)
	s.expect(s.on(agent1, "cat /proc/modules"), `(?m)^nft_socket `, 0)
}

// disturb does what operators do to their machines. The project must work again after each step, without any help.
func (s *site) disturb(p project) {
	for _, d := range []struct {
		machine int
		command string
	}{
		{master1, "ufw reload"},
		{master1, "systemctl restart docker"},
		{agent1, "firewall-cmd --reload"}, // this also empties iptables
		{agent1, "netfilter-persistent reload"},
	} {
		s.step(d.command)
		s.on(d.machine, d.command)
		s.awaitProject(p)
	}
	s.checkFirewallsAreOn()
	s.checkDocker()
	s.checkNoRouting()

	s.step("turn off the firewalls of agent1, which would hide that it routes")
	s.on(agent1, stopFirewalls)
	s.awaitProject(p)
	s.checkNoRouting()

	s.step("reboot")
	s.reboot()
	s.checkFirewallsAreOn()
	s.awaitProject(p)
	s.checkDoctor()
	s.checkDocker()
	s.checkNoRouting()
}

// leave makes a backup, and takes both machines out of the cluster.
func (s *site) leave(before [3]state) {
	s.step("back up and leave")
	s.on(master1, "mezzo cluster backup cluster.backup; cp /etc/mezzo/cluster.key /etc/mezzo/admin-secret .")
	s.on(agent1, "mezzo cluster leave --yes")
	s.on(master1, "mezzo cluster leave --yes --force")
	s.checkUndone(before)

	s.on(agent1, stopFirewalls+"; sysctl net.ipv4.ip_forward=1")
	if !s.routes(agent1) {
		s.t.Error("the test doesn't notice a machine that routes")
	}
}

// restore restores the cluster on master1 from the backup, and waits until the web service responds with its volume's old data.
func (s *site) restore(p project) {
	s.step("restore")
	printed := s.on(master1, "mezzo cluster init --restore cluster.backup --key cluster.key --address master1")
	s.openFirewalls(master1, printed) // the firewall is still open, so init must print no commands
	s.on(master1, loginLine.FindString(printed)+" --principal admin --secret-file admin-secret; mezzo cluster leave agent1 --yes")
	s.expect(printed, "has its local volumes again: default_shop_web", 1)
	s.awaitOutput("curl -sS -m 60 10.0.0.1:8080/cgi-bin/id", p.web)
}

func (s *site) step(name string) {
	s.t.Helper()
	s.t.Log(time.Now().Format(time.TimeOnly), name)
}

// openFirewalls runs the commands that init or join has printed, and checks which firewalls they are for.
func (s *site) openFirewalls(machine int, printed string, want ...string) {
	s.t.Helper()
	s.t.Log(printed)
	var got []string
	for _, match := range opening.FindAllStringSubmatch(printed, -1) {
		got = append(got, match[1])
		s.on(machine, match[2])
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("machine %d has printed commands for %q, want %q", machine, got, want)
	}
}

func (s *site) checkFirewallsAreOn() {
	s.t.Helper()
	s.expect(s.on(master1, "iptables --list-rules"), `-P (INPUT|FORWARD) DROP|-A INPUT -j ufw-before-input`, 3)
	s.expect(s.on(agent1, "iptables --list-rules; systemctl is-active firewalld"), `-A (INPUT|FORWARD) -j REJECT`, 2)
}

// project has the random IDs that the services of testdata/shop have written into their volumes.
type project struct{ web, db string }

func (s *site) findProject() project {
	s.t.Helper()
	id := func(machine int) string {
		command := fmt.Sprintf("curl -fsS -m 60 10.0.0.%d:8080/cgi-bin/id | grep -E '^[0-9a-f-]{36}$'", machine)
		s.await(command)
		return strings.TrimSpace(s.run(command))
	}
	return project{web: id(master1), db: id(agent1)}
}

// awaitProject waits until both services answer at their published ports, have their data, and reach each other and the outside by name.
func (s *site) awaitProject(p project) {
	s.t.Helper()
	want := []string{p.web, p.db, outsidePage, p.db, p.web, outsidePage}
	s.awaitOutput("curl -sS -m 60 10.0.0.{1,2}:8080/cgi-bin/report", strings.Join(want, "\n"))
}

// checkDoctor checks that the trial container passes every step, and that neither machine has a firewall to open.
func (s *site) checkDoctor() {
	s.t.Helper()
	report := s.on(master1, "mezzo doctor")
	for tries := 1; tries < 4 && strings.Contains(report, "it has taken too long"); tries++ { // an emulated machine can be that slow
		report = s.on(master1, "mezzo doctor")
	}
	s.expect(report, `(?m)^ok +(container|volume|names|scheduler) |reaches a container on agent1`, 5)
	s.expect(report+s.on(agent1, "mezzo doctor"), ` blocks `, 0)
}

// checkDocker checks that a Docker container can reach the outside network, and that its published port answers.
func (s *site) checkDocker() {
	s.t.Helper()
	s.on(master1, `docker run --detach --name proxy --publish 9090:80 registry.example.com/busybox nc -ll -p 80 -e nc 10.0.0.254 80`)
	s.awaitOutput("curl -sS -m 30 10.0.0.1:9090", outsidePage)
	s.on(master1, "docker rm --force proxy")
}
