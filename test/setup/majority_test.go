//go:build linux

package setup

import (
	"testing"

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

// One command recovers a cluster of four masters that has lost two, also if it's killed. It refuses while that would do harm. The machine
// has no login, and admin's secret stays valid. The second survivor keeps its task, and becomes a master again.
func TestClusterRecover(t *testing.T) {
	t.Parallel()
	runSettings(t, t.TempDir(), "", "recover.sh")
}
