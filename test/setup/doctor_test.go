//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// `mezzo doctor --security` finds nothing missing in a new cluster. With the files that release 0.2.0 wrote, it
// lists what is missing, and one command adds it.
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

		signal 1 INT
		on 1 sed -i '/^follow_cluster/d' $dir/agent.hcl
		printf 'plugin "%s" "%s" {}\n' isolator cgroups volume local | on 1 tee -a $dir/agent.hcl >/dev/null
		printf 'plugin "authorizer" "opa" {\n user = "dynamic"\n config { shared = true }\n}\n' | on 1 tee -a $dir/agent.hcl >/dev/null
		on 1 sed -i '/^agent {/a max_output_size = "50MiB"' $dir/agent.hcl
		on 1 cat $dir/machine.json | jq 'del(.traits, .offered_ports)' >record.json
		on 1 cp record.json $dir/machine.json
		on 1 sed -i '/^follow_cluster/d' $dir/master.hcl
		printf 'plugin "%s" "%s" {\n user = "dynamic"\n config { %s }\n}\n' allocator drf 'record_usage = true' authorizer opa 'shared = true' \
			hook cluster "range = $(jq .network_range record.json)" | on 1 tee -a $dir/master.hcl >/dev/null
		serve 1 init
		echo 'team "lab" { networks = ["*"] }' >teams.hcl
		on 1 mezzo team apply --yes teams.hcl
		refused '^error +teams +lab may use any network' on 1 mezzo doctor --security
		cat refusal

		on 1 mezzo cluster adopt --yes --healthy-for 1s
		eventually "on 1 grep ^follow_cluster $dir/agent.hcl"
		on 1 grep '"cgroups"' $dir/agent.hcl.before-adopt
		printf 'job "open" {\n task {\n networks = ["host"]\n command = "sleep 1000"\n }\n}\n' | on 1 mezzo job run --team lab -
		echo 'team "lab" { networks = ["cluster"] }' >teams.hcl
		on 1 mezzo team apply --yes teams.hcl
		refused '^error +tasks +lab has 1 running task' on 1 mezzo doctor --security
		on 1 mezzo job stop --team lab open
		on 1 mezzo doctor --security -o json`,
		`mezzo doctor --security`, `^ok +agents`, `^warning +teams +lab, web can use all`, `^error +agents +on m1: tasks without an image`,
		`^ +\$ mezzo cluster adopt$`,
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
		eventually 'lacks "^sleep 1002$" on 1 ps -eww -o args='
		sleep 2
		echo "left: $(on 1 pgrep -fa '^sleep 100[12]$')"`,
		`^left: \d+ sleep 1001$`)
}
