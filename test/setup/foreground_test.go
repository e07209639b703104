//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// Without systemd, a stopped daemon is reported, and running init again restarts it. The test also checks that the progress
// line doesn't overwrite a login prompt, and that errors say what to do.
func TestClusterInForeground(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1; boot 2
		refused "mezzo login ADDRESS" on 2 mezzo ps
		refused "mezzo login ADDRESS" on 2 mezzo job list
		serve 1 init
		echo 'team "web" { members = ["alice"] }' | on 1 mezzo team apply --yes -
		on 1 mezzo user add alice >alice
		on 1 mezzo job list

		echo the progress line, which comes after a second, leaves a question alone
		answer() { eventually "grep '$1' screen" >&2; sleep 2; echo "$2"; }
		{ answer Name: alice; answer 'Secret of' $(cat alice); eventually 'grep Logged screen' >&2; } |
			on 2 env TERM=xterm script -qefc "$(grep '^  mezzo login' out1)" screen >/dev/null
		if sed -n '/Name:/,$p' screen | sed '1s/.*Name://' | grep 'working for'; then false; fi

		for words in 'team list' 'user list' 'cluster token'; do refused "mezzo $words. is for administrators" on 2 mezzo $words; done
		test "$(on 2 mezzo run -- 'echo hi')" = hi
		refused 'same ports.*--port 5050' on 2 timeout 100 mezzo cluster join $(on 1 mezzo cluster token --master) --dir $dir --foreground --port 6050
		on 2 mezzo cluster leave --yes

		stop_daemon() { on 1 sh -c "kill \$(cat $dir/$1.pid)"; eventually "grep 'Not restarting the $2' log1"; }
		stop_daemon jobs 'job scheduler'
		refused 'Problem: +no job scheduler answers' on 1 mezzo status
		refused 'Problem: +no job scheduler answers' on 2 mezzo status
		refused 'mezzo cluster init' on 1 mezzo job list
		on 1 timeout 100 mezzo cluster init --dir $dir --foreground
		on 1 mezzo status

		stop_daemon master master
		on 1 timeout 100 mezzo cluster join --dir $dir --foreground -o json
		on 1 mezzo whoami
		signal 1 TERM
		on 1 sh -c "[ -z \"\$(find $dir -maxdepth 1 -name '*.pid' -o -name '*.start')\" ]"
		cat log1`,
		`add "--dir FOLDER --foreground"`, `one of the 2 teams.*--team`, `pass the same --dir`, `daemons are running again`, `"changed": true`,
		`Not restarting the job scheduler.*mezzo cluster join --foreground --dir /var/lib/machine`)
}
