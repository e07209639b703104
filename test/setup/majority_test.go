//go:build linux

package setup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// When one of two masters is lost, the other continues alone. The lost machine can then join again.
func TestClusterLosesItsMajority(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1; boot 2
		serve 1 init
		serve 2 join $(on 1 mezzo cluster token --master)
		echo 'job "clock" {
		  task { command = "sleep 1000" }
		}' | on 1 mezzo job run -
		crash 2
		refused 'need this one for a majority' on 2 mezzo cluster leave --dir $dir --yes
		signal 1 TERM
		on 1 mezzo master recover --yes $dir/master.hcl
		on 1 mezzo job scheduler recover $dir/jobs.hcl
		serve 1 init
		on 1 mezzo cluster leave 10.7.0.2 --yes
		on 1 mezzo cluster leave m2 --yes
		[ $(on 1 mezzo job scheduler members | grep -c 5056) = 1 ]
		reset 2
		serve 2 join $(on 1 mezzo cluster token --master)
		eventually 'on 1 mezzo ps | grep "clock.*RUNNING"'
		on 1 mezzo master list`,
		`2 of 2 healthy`, `agent-[0-9a-f]+, is revoked`)
}

// systemctlWithDir defines a shell function that replaces systemctl. It runs the equivalent commands that docs/cluster.md
// lists for a machine that was set up with --dir.
const systemctlWithDir = `
systemctl() {
	if [ $1 = start ]; then
		timeout 100 mezzo cluster join --dir $dir --foreground
		return
	fi
	for unit in "${@:2}"; do
		file=$dir/${unit#mezzo-}.pid
		kill $(cat $file)
		while [ -e $file ]; do sleep 0.1; done
	done
}
`

// recoverySteps returns the guide's commands for a lost majority, with this test's paths, addresses and host names.
func recoverySteps(t *testing.T) string {
	t.Helper()
	guide, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", "masters.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(guide), "\n## Recover from a lost majority\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var steps strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		steps.WriteString(block[1])
	}
	return strings.NewReplacer("/etc/mezzo", "$dir", "10.0.0.", "10.7.0.", "master1", "m1", "master3", "m4").Replace(steps.String())
}

// The test freezes a job scheduler for a while, and then crashes two of the three masters. One of the two is on the first
// machine, which is the only machine with a saved login.
func TestLostMajorityGuide(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+"cat >steps <<'END'"+systemctlWithDir+recoverySteps(t)+"END"+`
		for n in 1 3 4 5; do boot $n; done
		serve 1 init
		for n in 3 4; do serve $n join $(on 1 mezzo cluster token --master); done
		serve 5 join $(on 1 mezzo cluster token)
		echo 'job "clock" {
		  constraint "hostname" { is = "m5" }
		  task { command = "sleep 1000" }
		}' | on 1 mezzo job run -
		task=$(on 5 pgrep -x sleep --newest)

		on 4 sh -c "kill -STOP \$(cat $dir/jobs.pid)"
		eventually "refused 'Problem: +the job scheduler 10.7.0.4:5056 is unavailable' on 1 mezzo status"
		on 4 sh -c "kill -CONT \$(cat $dir/jobs.pid)"
		eventually 'on 1 mezzo status'

		crash 1; crash 4
		on 3 env dir=$dir bash -e steps
		eventually 'on 3 mezzo status'
		on 3 mezzo job status clock

		reset 1 4
		for n in 1 4; do serve $n join $(on 3 mezzo cluster token --master); done
		eventually 'on 3 mezzo status'
		[ $(on 3 mezzo job scheduler members | grep -cE '(leader|follower) *$') = 3 ]
		on 3 mezzo master list
		on 5 kill -0 $task`,
		"run `mezzo job scheduler recover /var/lib/machine/jobs.hcl`", `1 of 1 ready`, `3 of 3 healthy`)
}
