//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// trialPrelude is for lan.RunMachines. `block N RULE` drops matching incoming packets on machine N. `clean N` fails
// unless everything that a trial created is gone.
const trialPrelude = `
doctor() { on $1 mezzo doctor $dir/agent.hcl "${@:2}"; }
block() { on $1 nft "add table inet site; add chain inet site in { type filter hook input priority 0; }; add rule inet site in $2 drop"; }
unblock() { on $1 nft delete table inet site; }
clean() {
	for list in 'job status' 'job volume list' 'volumes local'; do
		eventually "on 1 mezzo $list >left && ! grep mezzo-doctor left" # the scheduler deletes a purged job's volume in the background
	done
	lacks probe.mezzo on $1 find $dir/agent/images/images -type f -exec cat {} +
	eventually 'on 1 mezzo ps >left && ! grep mezzo-doctor left'
}
`

// init and doctor run a trial container, and join tests the tunnel. They leave nothing behind, even after Ctrl-C or a
// kill, and they don't remove other images.
func TestTrialLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), trialPrelude+`
		power_on 1; power_on 2
		tried() { jq -r '[.findings[] | "\(.state) \(.check)"] | join(", ")' $1; }
		serve 1 init -o json >/dev/null
		echo "init: $(tried out1)"
		clean 1
		serve 2 join $(jq -r .token out1) -o json >/dev/null
		echo "join: $(tried out2)"

		on 1 sed -i '/^agent {/a images { registry = "/mnt/tmp/shared" }' $dir/agent.hcl
		signal 1 INT
		serve 1 init -o json | jq -e 'has("findings") | not'
		on 1 mezzo run --constraint hostname=m1 --image box -- true
		on 1 mezzo wait --agents 2
		doctor 1
		clean 1
		on 1 grep -rq '"box"' $dir/agent/images/images
		doctor 2
		on 1 mezzo user add alice >alice
		printf 'team "web" { members = ["alice"] }\n' | on 1 mezzo team apply --yes -
		doctor 1 --principal alice --secret-file alice | grep "no container was tried: that needs an administrator's login"
		clean 1

		block 1 'iifname "mzc*" tcp dport 5055' # so the check lasts
		interrupt() {
			on 1 sh -c 'echo $$ >/run/doctor.pid; exec env --default-signal=INT mezzo doctor $0' $dir/agent.hcl &
			eventually 'on 1 mezzo volumes local | grep mezzo-doctor'
			on 1 sh -c "kill -$1 \$(cat /run/doctor.pid)"
			if wait $!; then return 1; fi
		}
		interrupt INT
		clean 1
		interrupt KILL
		on 1 mezzo job status -o json | jq -e 'map(select(.name | startswith("mezzo-doctor")) | .one_off) | unique == [true]'
		unblock 1
		doctor 1 -o json | jq -e '[.findings[] | select(.check == "container" and .state == "ok")] | length == 1'
		clean 1`,
		`^init: ok namespaces, ok container, ok volume, ok names, ok scheduler$`, `^join: ok namespaces, ok tunnel, ok scheduler$`,
		`^ok +container +a container of the team default runs here, from an image, in a user namespace, on the network "cluster"$`,
		`^ok +tunnel +it reaches a container on m2$`, `^warning +container +no container was tried: that needs an administrator's login`)
}

// The output names each blocked step and the port to open. init and join still succeed, but doctor fails until the port is open.
func TestTrialNamesWhatIsBlocked(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), trialPrelude+`
		power_on 1; power_on 2
		block 1 'iifname "mzc*"'
		serve 1 init
		token=$(sed -n 's/^  mezzo cluster join //p' out1)
		unblock 1

		block 1 'iifname eth0 tcp dport 5050'
		refused unreachable on 2 mezzo cluster join $token --dir $dir --foreground
		cat refusal
		unblock 1

		block 1 'udp dport 5054'
		block 1 'iifname eth0 tcp dport 5055'
		serve 2 join $token
		refused '^error +tunnel' doctor 1
		unblock 1
		doctor 1 | grep tunnel
		clean 1`,
		`^The cluster is running, and you`,
		`^error +scheduler +it can't reach the job scheduler.*\n.*allow TCP port 5055 from the containers' range 10\.64`,
		`^  ufw allow 5050,5052,5055/tcp && ufw allow 5054,5055/udp$`,
		`^  firewall-cmd --add-port=5050/tcp .* --add-port=5055/udp && firewall-cmd --permanent --add-port=5050/tcp `,
		`^error +tunnel +no WireGuard handshake with m1.*\n.*Allow UDP port 5054 on m1`, `^error +scheduler +tasks here can't resolve`,
		`^error +tunnel +it can't reach a container on m2`, `^ok +tunnel +it reaches a container on m2$`)
}

// If a machine lacks something, or the check can't run, the result is only a warning.
func TestTrialOnlyWarnsOfWhatIsMissing(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), trialPrelude+`
		power_on 1; power_on 2
		serve 1 init --network-range none
		on 1 mount --bind /bin/false $(readlink -f $(which mkfs.ext4))
		doctor 1
		clean 1
		echo 'team "default" { images = ["registry.example/"] }' | on 1 mezzo team apply --yes -
		eventually "doctor 1 | grep 'no container was tried'"
		cat attempt
		clean 1

		on 2 mount -t ramfs ramfs /var/lib # it has no ID-mapped mounts
		on 2 mkdir -p $dir
		for file in agent.hcl machine.json; do on 1 cat $dir/$file | on 2 tee $dir/$file >/dev/null; done
		doctor 2 | grep -A2 namespaces || true`,
		`^The cluster is ready`, `^ok +container .*, in a user namespace\nwarning +volume +a container can't have a local volume`,
		`^warning +container +no container was tried: .*may not use the image`,
		`^warning +namespaces +teams can't run images here: map the IDs`)
}
