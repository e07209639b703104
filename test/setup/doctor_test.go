//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// `mezzo doctor --security` finds nothing missing in a new cluster. With an agent configuration from release 0.2.0, it
// lists each line that a new machine has and the old configuration lacks.
func TestDoctorListsWhatAClusterLacks(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1
		serve 1 init
		printf 'team "web" { members = ["alice"] }\nteam "lab" {}\n' >teams.hcl
		on 1 mezzo team apply --yes teams.hcl
		on 1 mezzo doctor --security
		on 1 mezzo user add alice >alice
		refused 'only administrators' on 1 mezzo doctor --security --principal alice --secret-file alice

		on 1 cat $dir/agent.hcl >new.hcl
		{
			sed -E '/^plugin "isolator"/,$d; /^ *(private_files|seccomp_without_image|fetcher_isolation) /d' new.hcl
			echo 'plugin "isolator" "cgroups" {}'
			echo 'plugin "volume" "local" {}'
			printf 'plugin "isolator" "cluster" {\n config {\n endpoint = "10.7.0.1:5054"\n }\n}\n'
		} >old.hcl
		use() {
			signal 1 INT
			on 1 cp $1 $dir/agent.hcl
			on 1 mezzo plugin lock $dir/agent.hcl
			serve 1 init
			on 1 mezzo wait --agents 1
		}
		use old.hcl
		echo 'team "lab" { networks = ["*"] }' >teams.hcl
		on 1 mezzo team apply --yes teams.hcl
		refused '^error +teams +lab may use any network' on 1 mezzo doctor --security
		cat refusal
		lines() { grep -E '^ *[a-z_]+ += ' $1 | tr -s ' ' | sed 's/^ //' | sort -u; }
		comm -23 <(lines new.hcl) <(lines old.hcl) >added
		(($(wc -l <added) >= 10))
		while read -r line; do grep -qF "$line" refusal || { echo "it doesn't name: $line"; false; }; done <added

		use new.hcl
		printf 'job "open" {\n task {\n networks = ["host"]\n command = "sleep 1000"\n }\n}\n' | on 1 mezzo job run --team lab -
		echo 'team "lab" { networks = ["cluster"] }' >teams.hcl
		on 1 mezzo team apply --yes teams.hcl
		refused '^error +tasks +lab has 1 running task' on 1 mezzo doctor --security
		on 1 mezzo job stop --team lab open
		on 1 mezzo doctor --security -o json`,
		`mezzo doctor --security`, `^ok +agents`, `^warning +teams +lab, web can use all`, `^error +agents +on m1: tasks without an image`,
		`^Warning: lab has 1 running task that couldn't start again, such as .*open.*network host`, `"ok": true`)
}

func TestShellEndsWhenItsUserLeavesTheTeam(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1
		serve 1 init
		members() { echo "team \"web\" { members = $1 }" | on 1 mezzo team apply --yes -; }
		members '["alice", "dave"]'
		for who in alice dave; do on 1 mezzo user add $who >$who; done
		as() { on 1 env MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 mezzo "${@:2}"; }
		eventually 'as alice job list'
		printf 'job "db" {\n task { command = "sleep 1000" }\n}\n' | as alice job run -
		as alice exec db -- sleep 1001 >/dev/null 2>&1 &
		as dave exec db -- sleep 1002 >/dev/null 2>&1 &
		eventually '[ $(on 1 pgrep -fc "^sleep 100[12]$") = 2 ]'
		members '["alice"]'
		eventually '! on 1 pgrep -f "^sleep 1002$"'
		sleep 2
		echo "left: $(on 1 pgrep -fa '^sleep 100[12]$')"`,
		`^left: \d+ sleep 1001$`)
}
