//go:build linux

package nemesis

import (
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The machines are numbered from 1. All run an agent, and three run a master and a job scheduler: at first, machines 1 to 3.
const (
	masters  = 3
	machines = 4
	// Only the gang and the job that takes its room back use the resource disk. So lending it keeps nothing else waiting.
	machineResources = "cpus:4;mem:4000;disk:500"
)

// The teams. Each has a member of the same name, followed by -dev.
const (
	shop = "shop"
	lab  = "lab"
)

// world is a cluster with two teams and a front door on each machine.
type world struct {
	t        *testing.T
	dir      string
	network  *network
	machines map[int]*machine
	// masterless is the number of the machine that has only an agent.
	masterless atomic.Int32
	// bin has the programs that people use, and that the daemons must run. An upgrade changes it.
	bin atomic.Pointer[string]
	// roots has the CAs that people trust. A rotation changes them.
	roots atomic.Pointer[x509.CertPool]
	// admin and the members are logins.
	admin   *login
	members map[string]*login
}

// newWorld sets up a cluster with the programs in bin. The daemons write their logs into reports.
func newWorld(t *testing.T, bin, reports string) *world {
	t.Helper()
	w := &world{t: t, dir: memoryFolder(t), network: newNetwork(t), machines: map[int]*machine{}, members: map[string]*login{}}
	w.bin.Store(&bin)
	w.masterless.Store(machines)
	share := filepath.Join(w.dir, "share")
	shell(t, "mkdir -m 1777 %q", share)
	trusted := serveImage(t, w.dir)
	t.Cleanup(func() { removeCgroups("mezzo") })
	for n := 1; n <= machines; n++ {
		name := fmt.Sprint("m", n)
		m := &machine{
			t: t, number: n, name: name, network: w.network, bin: bin, trusted: trusted, share: share,
			disk: filepath.Join(w.dir, name+".disk"), logs: filepath.Join(reports, name),
		}
		shell(t, "mkdir %q; truncate -s 2G %q; mkfs.ext4 -q -m 0 -b 4096 -J size=8 -N 20000 %[2]q", m.logs, m.disk)
		t.Cleanup(m.powerOff)
		m.powerOn()
		w.machines[n] = m
	}
	w.found()
	w.addTeams()
	return w
}

func (w *world) hasMaster(machine int) bool { return machine != int(w.masterless.Load()) }

// masterMachines returns the numbers of the machines with a master and a job scheduler.
func (w *world) masterMachines() (all []int) {
	masterless := int(w.masterless.Load())
	for n := 1; n <= machines; n++ {
		if n != masterless {
			all = append(all, n)
		}
	}
	return all
}

func (w *world) reviveAll() {
	for _, m := range w.machines {
		m.revive()
	}
}

func (w *world) anyMaster() string {
	return address(w.masterMachines()[rand.IntN(masters)], masterPort)
}

func (w *world) anyScheduler() string {
	return address(w.masterMachines()[rand.IntN(masters)], schedulerPort)
}

func (w *world) allMasters() (all []string) {
	for _, n := range w.masterMachines() {
		all = append(all, address(n, masterPort))
	}
	return all
}

// memoryFolder returns a temporary folder in memory. The machines' disks are there, so that their syncs don't wait for a real one.
func memoryFolder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=9g,mode=755"))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// found creates the cluster, and lets the other machines join.
func (w *world) found() {
	first := w.machines[1]
	first.launch("init")
	must(w.t, first.awaitReport())
	w.trust(first.read(machineDir + "/tls/ca.pem"))
	w.admin = w.newLogin("admin", first.read(machineDir+"/admin-secret"))
	must(w.t, w.invite(w.machines[machines]))
	for n := 2; n <= masters; n++ {
		must(w.t, w.invite(w.machines[n]))
		must(w.t, w.machines[n].awaitReport())
	}
	must(w.t, w.machines[machines].awaitReport())
}

// invite starts to join a machine with a new token.
func (w *world) invite(m *machine) error {
	token, err := w.admin.mezzo(w.t.Context(), "cluster", "token", fmt.Sprint("--master=", w.hasMaster(m.number)))
	if err == nil {
		m.launch("join " + strings.TrimSpace(token))
	}
	return err
}

func (w *world) addTeams() {
	w.admin.must("team", "apply", "--yes", "testdata/teams.hcl")
	for _, team := range []string{shop, lab} {
		w.members[team] = w.newLogin(team+"-dev", strings.TrimSpace(w.admin.must("user", "add", team+"-dev")))
	}
	for _, member := range w.members {
		cluster.Eventually(w.t, "the schedulers know "+member.name, func() (err error) {
			for n := 1; n <= masters; n++ {
				err = errors.Join(err, member.get(w.t.Context(), address(n, schedulerPort), "/v1/jobs", nil))
			}
			return err
		})
	}
	w.admin.must("quota", "set", shop, "--guarantee", "disk:1500", "--lend", "disk:1500", "--notice", "2s")
	w.admin.must("install", "ingress", "--yes", "--detach", "--set", "image="+image, "--set", "mem=256")
}

func content(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}
