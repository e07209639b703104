//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// Two machines have firewalls that reject everything, like Oracle Cloud's. The commands that Mezzo prints fix that, and
// the fix survives a reload of the saved rules. A machine that leaves the cluster keeps only its operator's rules.
func TestMachinesThatRejectEverything(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), networkTraces+`
		mkdir etc work; mount -t overlay overlay -o lowerdir=/etc,upperdir=etc,workdir=work /etc
		mkdir -p /etc/iptables; cp --remove-destination resolv.conf /etc/resolv.conf
		for n in 1 2; do
			power_on $n
			on $n mount -t tmpfs tmpfs /etc/iptables
			printf '%s\n' '*filter' '-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT' '-A INPUT -i lo -j ACCEPT' \
				'-A INPUT -j REJECT' '-A FORWARD -j REJECT' COMMIT | on $n tee /etc/iptables/rules.v4 | on $n iptables-restore
		done
		serve 1 init
		for file in master jobs; do echo "$file: $(on 1 mezzo doctor $dir/$file.hcl | grep 'iptables blocks')"; done
		on 1 sh -ec "$(grep '^  for r in' log1)"
		for file in master jobs agent; do if on 1 mezzo doctor $dir/$file.hcl | grep 'iptables blocks'; then false; fi; done
		on 1 cat $dir/tls/ca.pem >ca.pem; on 1 cat $dir/admin-secret >admin

		serve 2 join $(as admin cluster token)
		grep -h 'iptables blocks' log2
		eventually 'as admin status | grep "on m2: iptables blocks UDP port 5054 and containers"'
		command2=$(sed -n "s/.*: run //p" attempt)
		on 2 mezzo doctor $dir/agent.hcl | grep -F "$command2"
		on 2 sh -ec "$command2"
		for n in 1 2; do on $n iptables-restore /etc/iptables/rules.v4; done
		eventually 'as admin status'

		job() { printf 'job "%s" {\n type = "%s"\n constraint "hostname" { is = "%s" }\n task {\n networks = ["cluster"]\n command = "%s"\n }\n}\n' "$@"; }
		job hello service m2 'exec busybox nc -ll -p 8080 -e /bin/echo hello from m2' | as admin job run -
		job client batch m1 'until busybox nc -w 2 hello 8080 && busybox nc -w 2 10.7.0.1 5055; do sleep 1; done' | as admin job run -
		as admin logs client
		echo "addresses that MPI would offer: $(on 2 ip -4 -o address | awk '{print $4}' | xargs)"

		on 2 mezzo cluster leave --dir $dir --yes
		eventually 'lacks . on 2 sh -c "$traces"'
		echo "left: $(on 2 iptables -S FORWARD | xargs)"`,
		`^master: warning.*TCP port 5050,5052,5053$`, `^jobs: warning.*TCP port 5055,5056 and UDP port 5055$`,
		`^On this machine, iptables blocks UDP port 5054 and containers`, `^hello from m2$`,
		`^addresses that MPI would offer: 127\.0\.0\.1/8 10\.7\.0\.2/\d+$`, `^left: -P FORWARD ACCEPT -A FORWARD -j REJECT \S+ \S+$`)
}
