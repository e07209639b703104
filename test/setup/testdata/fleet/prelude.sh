# Functions for the tests of the commands that go through all machines. They extend settings/prelude.sh.

# five_machines sets up the masters m1 to m3 and the agents m4 and m5. $1 has more blocks for the cluster's file, and $2 a setting for the agents.
five_machines() {
	local n
	power_on 1
	found
	for n in 2 3; do add $n --master; done
	for n in 4 5; do add $n; done
	masters=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050
	write first "$1"
	[ -z "$2" ] || sed -i "/^ *agent {/a $2" cluster.hcl
	apply --no-trial --healthy-for 0s >/dev/null
}

# ask prints the service's answer. Like a browser, it tries the second front door only if it can't connect to the first.
ask() { curl -fsS -m 20 --connect-timeout 10 --resolve site.test:80:10.7.0.4,10.7.0.5 http://site.test/; }

# start_load starts a service with three replicas behind front doors on m4 and m5, and a client. It needs lan.SaveHAProxyImage.
start_load() {
	admin install ingress --yes --set image=proxy --set machines='m4|m5' --set mem=128 >/dev/null
	admin job run - <<-'END' >/dev/null
	job "site" {
	  count = 3
	  constraint "hostname" { max_per = 1 }
	  update { healthy_for = "0s" }
	  task {
	    image   = "box"
	    command = "echo hello >index.html; exec busybox httpd -f -p 8080"
	    mem     = 32
	    port "http" { to = 8080 }
	    health { path = "/" }
	  }
	  route {
	    host = "site.test"
	    tls  = "none"
	  }
	}
	END
	eventually "curl -fsS -m 20 -H 'Host: site.test' http://10.7.0.4/ http://10.7.0.5/ --fail-early"
	while :; do ask 2>&1 || date; sleep 0.3; done >answers &
}

# no_request_lost checks what the client has got so far.
no_request_lost() {
	same "$(sort -u answers)" hello
	echo "answers: $(wc -l <answers)"
	(($(wc -l <answers) > 20))
}

# leader prints the host name of the leading master.
leader() { admin master list | sed -n 's/^\(m[0-9]\) .* leader .*/\1/p'; }

# agent_id N prints the ID of a machine's agent.
agent_id() { curl -fsSk -m 20 -u "admin:$(cat admin)" "https://10.7.0.$1:5051/state" | jq -er .id; }
