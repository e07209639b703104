//go:build linux

package setup

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// `mezzo local` suggests commands to try. They must work: they run a plain task, a task on the bridge network, and a job.
func TestBuiltInCluster(t *testing.T) {
	out := lan.RunLocal(t, nil, `
		start env MEZZO_SCHEDULER=127.0.0.1:1 mezzo local
		try
		mezzo local 2>&1 || echo "status $?"
		stat -c '%n %a' /var/lib/mezzo-local
		mezzo run --user nobody -- 'echo I am $(id -un)'

		printf 'package mezzo.authz\ndeny contains "not today" if input.object.user == "daemon"' >/var/lib/mezzo-local/policies/mine.rego
		kill -KILL $pid
		await_end '^mezzo(d|-jobs)$'
		start mezzo local
		mezzo run --user daemon -- true || true
		await 'mezzo ps | grep "clock.*RUNNING"'
		stop`,
		`^hello$`, `^10\.44\.0\.\d+$`, `^I am nobody$`, `is another Mezzo.*\nstatus 1`, `mezzo-local 711`, `not today`)
	if strings.Contains(out, "leaving out") {
		t.Errorf("something is missing:\n%s", out)
	}
}

func TestBuiltInClusterWithoutRoot(t *testing.T) {
	lan.RunLocal(t, nil, `
		install -d -o nobody /run/home
		user="setpriv --reuid nobody --regid nogroup --clear-groups env -u XDG_STATE_HOME HOME=/run/home"
		start $user mezzo local
		try $user
		mezzo run --user nobody -- 'echo I am $(id -un)'
		printf 'job "once" {\n type = "batch"\n task {\n command = "true"\n user = "nobody"\n }\n}\n' | mezzo job run -
		stat -c '%n %a' /run/home/.local/state/mezzo-local
		stop

		$user mezzo local --print-config --data '/run/home/a "${b}' >mine.hcl
		$user mezzo local mine.hcl 2>log2 & pid=$!
		mezzo wait --process $pid
		$user mezzo run -- 'echo mine'
		stop`,
		`^hello$`, `clock.*RUNNING`, `^I am nobody$`, `once: run 1 succeeded`, `leaving out containers.*: they need root`, `mezzo-local 700`, `^mine$`)
}

func TestBuiltInClusterWithSeveralMasters(t *testing.T) {
	lan.RunLocal(t, nil, `
		chmod 700 /run/bin # like a GOBIN in root's home
		start mezzo local --masters 3
		try
		mezzo master list
		mezzo run --user nobody -- 'echo I am $(id -un)'
		stop`,
		`^hello$`, `clock.*RUNNING`, `of 3 healthy`, `^I am nobody$`)
}

func TestBuiltInClusterLeavesOutWhatIsMissing(t *testing.T) {
	lan.RunLocal(t, []string{"mezzo-jobs", "authorizer-opa", "volume-local", "hook-cluster"}, `
		for dir in /opt/cni /usr/lib/cni; do [ ! -d $dir ] || mount -t tmpfs tmpfs $dir; done
		start mezzo local
		try
		stop
		setpriv --bounding-set -sys_admin mezzo local --print-config
		rm /run/bin/allocator-drf
		mezzo local || echo "status $?"`,
		`^hello$`, `leaving out policies: there is no program authorizer-opa in /run/bin$`, `leaving out volumes: `,
		`leaving out the job scheduler: `, `leaving out the network "cluster": there is no program hook-cluster`,
		`leaving out the bridge: the CNI plugin bridge `, `lacks CAP_SYS_ADMIN`, `launcher += "posix"`,
		`no program allocator-drf.*\nstatus 1`)
}
