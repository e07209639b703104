//go:build linux

package apps

import (
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// labPrelude creates the team "lab", owned by olga. The team's workspaces run on m2.
const labPrelude = `
cluster 2
as admin agents deactivate m1 >/dev/null
# lab MEMBERS IDLE
lab() {
	printf 'team "lab" {\nowners = ["olga"]\nmembers = %s\nworkspace_idle = "%s"\n}\n' "$1" $2 | as admin team apply --yes - >/dev/null
}
everybody='["alice", "bob", "carol", "dave"]'
lab "$everybody" 8h
for who in alice bob carol dave olga; do as admin user add $who >$who; done
eventually 'as olga job status'
small='--image box --cpus 0.2 --mem 64'
# shell PERSON COMMANDS FLAGS
shell() { echo "$2" | as $1 workspace start "${@:3}"; }
listed() { as olga workspace list | grep -E "$1"; }
`

const workspaceScenes = `
echo == bad input
refused 'no workspace.*--image' as alice workspace start
refused 'no workspace' as alice workspace stop
refused 'whole number' as alice workspace start --image box --gpus 1.5
refused 'must be a duration' lab "$everybody" soon
refused 'has /bin/sh and sleep' as alice workspace start --image bare --mem 64

echo == the first start
shell alice 'echo notes >$HOME/kept; touch /lost; echo "first shell in $PWD"' $small
listed '^alice +workspace-of-alice +running on m2'
shell alice 'exit 7' || echo "the shell has ended with $?"
printf 'tty\nexit\n' | MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=alice MEZZO_SECRET_FILE=alice \
	script -qec 'mezzo workspace start' /dev/null | grep /dev/pts/
refused 'no jupyter-lab' as alice workspace start --jupyter

echo == other settings while it runs
refused 'is running with .*--mem 64.*workspace stop' as alice workspace start --mem 128
shell alice 'ls /lost' $small

echo == a program runs out of memory
shell alice 'dd if=/dev/zero of=/dev/null bs=200M count=1' || true
sleep 3
shell alice 'ls /lost'

echo == a lost connection
shell alice 'setsid sleep 12345 & touch connected; sleep 1000' >log-dropped 2>&1 &
eventually "shell alice 'ls connected'"
restart agent 2
eventually 'grep "to return to it" log-dropped'
eventually "shell alice 'ls /lost && ps | grep [1]2345'"

echo == other people
refused personal as bob exec workspace-of-alice -- cat kept
refused alice as bob workspace stop alice
refused alice as bob workspace delete alice --yes
refused 'carol has no workspace' as olga workspace stop carol

echo == the machine of the home is away
as alice workspace stop
listed '^alice .*stopped'
as admin agents reactivate m1
as admin agents deactivate m2
power_off 2
shell alice 'echo "back with $(cat kept)"; ls /lost || echo "in a new container"' >log-away 2>&1 &
waiting=$!
eventually 'grep "waits: .*m2" log-away'
listed '^alice .*waiting'
power_on 2
serve 2 join >/dev/null
eventually 'as admin agents reactivate m2'
wait $waiting
cat log-away

echo == delete
as alice workspace stop
as alice job volume move lab_workspace-of-alice --to m1
eventually 'as alice job volume list | grep workspace-of-alice.retired'
refused 'add --yes' as alice workspace delete
as alice workspace delete --yes
refused 'no workspace' as alice workspace start
eventually 'lacks workspace-of-alice as olga job volume list'
shell alice 'echo "the new home has [$(ls | grep kept)]"' $small

echo == a person is removed
shell bob 'touch connected; sleep 1000' $small >log-removed 2>&1 &
removed=$!
eventually "listed '^bob .*running' && shell bob 'ls connected'"
lab '["alice"]' 8h
wait $removed || true
refused 'team' shell bob true
as olga workspace delete bob --yes
eventually 'lacks workspace-of-bob as olga job volume list'
`

// A workspace keeps its home folder when connections drop, when it stops, and while its machine is away. Only its owner can use it.
func TestWorkspace(t *testing.T) {
	shared := t.TempDir()
	bare, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}})
	check(t, err)
	bare, err = mutate.AppendLayers(bare, serversFiles(t)) // this image has no shell
	check(t, err)
	tag, err := name.NewTag("bare:latest")
	check(t, err)
	check(t, tarball.WriteToFile(filepath.Join(shared, "bare:latest.tar"), tag, bare))
	lan.RunMachines(t, shared, labPrelude+workspaceScenes, `^It runs on m2`, `^first shell in /home/alice$`,
		`^the shell has ended with 7$`, `^back with notes$`, `^in a new container$`, `^the new home has \[\]$`)
}

// Bob has a shell open, Carol runs a busy process, and Dave has a forwarded connection. Only Alice's workspace stops
// for being idle, even though she was the last to open a shell.
func TestIdleWorkspace(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), labPrelude+`
		shell bob 'sleep 1000' $small >log-bob 2>&1 &
		shell carol 'setsid sh -c "while :; do :; done" & sleep 1' $small
		shell dave 'setsid nc -ll -p 9000 -e cat & sleep 1' $small
		as dave forward workspace-of-dave 9000 >log-dave 2>&1 &
		eventually 'grep Forwarding log-dave'
		exec 5<>/dev/tcp/127.0.0.1/9000
		shell alice 'echo notes >kept' $small
		lab "$everybody" 30s
		eventually "listed '^alice .*idle on m2; it stops at'"
		restart jobs 1
		eventually "listed '^alice .*running on m2'"
		eventually "listed '^alice .*stopped at .*: it was idle for 30s'"
		echo "still running: $(listed 'running on m2' | cut -d ' ' -f 1 | xargs)"
		shell alice 'echo "back with $(cat kept)"'`,
		`^still running: bob carol dave$`, `^Your workspace was stopped at .*idle for 30s`, `--cpus 0.2 --mem 64`, `^back with notes$`)
}
