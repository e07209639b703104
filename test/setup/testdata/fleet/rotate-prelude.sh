# Functions for the tests of `mezzo cluster rotate`.

# laptop N ARGUMENTS runs mezzo with the saved login of machine N, and log_in N [FINGERPRINT] saves one.
laptop() { on $1 mezzo "${@:2}"; }
log_in() { laptop $1 login 10.7.0.1:5050 --fingerprint "${2:-$(fingerprint ca.pem)}" --principal admin --secret-file admin >/dev/null; }
fingerprint() { echo "sha256:$(openssl x509 -in $1 -outform der | sha256sum | cut -d' ' -f1)"; }

# interrupt N PATTERN ARGUMENTS rotates on a laptop, and kills the command once its output matches.
interrupt() {
	: >rotating
	on $1 sh -c 'echo $$ >/run/rotate.pid; exec "$@"' sh mezzo cluster rotate --yes "${@:3}" >rotating 2>&1 &
	await_line "$2" $!
	on $1 sh -c 'kill -KILL $(cat /run/rotate.pid)'
	wait $! || true
	cat rotating
}
await_line() { until grep -qzP "$1" rotating; do kill -0 $2 || { cat rotating; return 1; }; sleep 0.05; done; }

# has_keys FOLDER N... checks that machines have the keys in a rotation's folder, and no others.
has_keys() {
	local n
	for n in "${@:2}"; do
		on $n cmp $dir/agent/joined-ca.pem $1/ca.pem
		same "$(on $n jq -r .fingerprint $dir/machine.json)" "$(fingerprint $1/ca.pem)"
		if on $n test -e $dir/master.hcl; then
			on $n cmp $dir/cluster.key $1/cluster.key
			on $n cmp $dir/tls/ca.pem $1/ca.pem
		fi
	done
}

# connected prints the host names of the agents that are connected.
connected() {
	curl -fsS -m 20 --location-trusted --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.1:5050/slaves |
		jq -er '[.slaves[] | select(.active) | .hostname] | sort | join(" ")'
}

# keep_word stores a secret, and has_word N checks that a new task on a machine gets it.
keep_word() { printf plum | admin job secret set word >/dev/null; }
has_word() {
	admin job run - <<-END >/dev/null
	job "word-$RANDOM" {
	  type = "batch"
	  constraint "hostname" { is = "m$1" }
	  task {
	    command = "[ \$WORD = plum ]"
	    mem     = 32
	    secret "word" { env = "WORD" }
	  }
	}
	END
}
