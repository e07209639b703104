//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// downloadPrelude sets up two machines. On each, the web team serves "web-only" at a forwarded port. A server outside the cluster
// serves "outside". m1's loopback has a server that doubles as the agents' proxy, and a stub resolver for the .test domain.
const downloadPrelude = `
cat >server.py <<-'END'
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        to = self.path.partition("?to=")[2]
        if self.path.startswith("/v2/hop/"):
            to = "http://127.0.0.1:3128/file"
        self.send_response(302 if to else 200)
        self.send_header("Location", to)
        self.end_headers()
        self.wfile.write(b"proxied" if self.path.startswith("http:") else sys.argv[3].encode())
http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
END
printf '#!/bin/sh\nexec curl -sS --noproxy "*" "http:${1#*:}"\n' >shared/program
chmod 755 shared/program
unset HTTP_PROXY HTTPS_PROXY https_proxy NO_PROXY
http_proxy=http://127.0.0.1:3128 no_proxy=10.0.0.0/8,.test cluster 2
teams web lab
python3 server.py 10.7.0.254 80 outside &>/dev/null &
on 1 python3 server.py 127.0.0.1 3128 loopback &>/dev/null &
on 1 dnsmasq --conf-file=/dev/null --pid-file --user=root --no-resolv --no-hosts --bind-interfaces --listen-address=127.0.0.53 \
	--host-record=outside.test,10.7.0.254 --host-record=loopback.test,127.0.0.1 --address='/#/'
on 1 sh -c 'echo nameserver 127.0.0.53 >/run/stub.conf; mount --bind /run/stub.conf /etc/resolv.conf
	mkdir -p /run/systemd/resolve; echo nameserver 10.7.0.253 >/run/systemd/resolve/resolv.conf'
on 1 sed -i '/^agent {/a fetcher_programs = { site = "/mnt/tmp/shared/program" }' $dir/agent.hcl
restart agent 1

# site NAME MACHINE BLOCK starts a job of web, and prints its forwarded port.
site() {
	echo "job \"$1\" {
	  constraint \"hostname\" { is = \"$2\" }
	  task {
	    image   = \"box\"
	    command = \"busybox mkdir /www; echo web-only >/www/file; exec busybox httpd -f -p 8000 -h /www\"
	    cpus    = 0.1
	    port \"http\" { to = 8000 }
	    ready { path = \"/file\" }
	    $3
	  }
	}" | as web-dev job run - >&2
	as web-dev job status $1 -o json | jq -e '.instances[0].ports[0].number'
}
near=$(site near m1) far=$(site far m2)
eventually "curl -fsS 10.7.0.1:$near/file && curl -fsS 10.7.0.2:$far/file"
# try USER SETTING MORE runs a batch job on m1 that prints its file. SETTING is for its task, which is on $network, and MORE for the job.
try() {
	local name=try$RANDOM$RANDOM
	echo "job \"$name\" {
	  type = \"batch\"
	  constraint \"hostname\" { is = \"m1\" }
	  task {
	    networks = [\"${network:-cluster}\"]
	    command  = \"cat file\"
	    $2
	  }
	  $3
	}" | as $1 job run - >&2 || { as $1 job status $name -o json; return 1; }
	as $1 logs $name | grep -v fetcher:
}
`

// With a new cluster's defaults, a download can reach only what its task can reach, no matter how the address is disguised.
func TestDownloadsUseTheTasksNetwork(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), downloadPrelude+`
		get() { try $1 "fetch \"$2\" {}" "$3"; }
		container=$(as web-dev exec near -- busybox hostname -i)
		echo "by name: $(get lab-dev http://outside.test/file)"
		echo "by proxy: $(get lab-dev http://files.example/file)"
		echo "by program: $(get lab-dev site://10.7.0.254/file)"
		echo "own team: $(get web-dev http://$container:8000/file)"
		echo "own ports: $(get web-dev http://10.7.0.1:$near/file) $(get web-dev http://10.7.0.2:$far/file)"
		echo "on host: $(network=host get admin http://127.0.0.1:3128/file)"

		for uri in http://{10.7.0.1:$near,10.7.0.2:$far,127.0.0.1:$near,$container:8000,127.0.0.1:3128,loopback.test:3128}/file \
			"http://10.7.0.254/file?to=http://10.7.0.1:$near/file" ftp://127.0.0.1:3128/file; do
			refused 'reaches only what its task can' get lab-dev "$uri"
		done
		refused 'Failed to connect' get lab-dev site://10.7.0.1:$near/file

		# The tasks of a group have the network of its outer container.
		step=$'task "first" {\n lifecycle = "init"\n command = "true"\n}'
		echo "in a group: $(get lab-dev http://outside.test/file "$step")"
		refused 'reaches only what its task can' get lab-dev http://10.7.0.1:$near/file "$step"

		mkdir -m 755 cni
		echo '{"cniVersion": "1.0.0", "name": "bridge", "plugins": [{"type": "bridge", "bridge": "mezzo0", "isGateway": true, "ipMasq": true,
		  "ipam": {"type": "host-local", "subnet": "10.44.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}}]}' >cni/bridge.conflist
		printf 'plugin "isolator" "cni" {\n config { config_dir = "/mnt/tmp/cni" }\n}\n' | on 1 tee -a $dir/agent.hcl
		on 1 mezzo plugin lock $dir/agent.hcl
		restart agent 1
		echo "on a bridge: $(network=bridge get admin http://outside.test/file)"
		network=bridge refused 'reaches only what its task can' get admin http://10.7.0.1:$near/file
		network=none refused 'reaches only what its task can' get admin http://outside.test/file`,
		`^by name: outside$`, `^by proxy: proxied$`, `^by program: outside$`, `^own team: web-only$`, `^on host: loopback$`,
		`^own ports: web-only web-only$`, `^in a group: outside$`, `^on a bridge: outside$`)
}

// An image pull reaches a forwarded port only if the port is exposed to all teams, or the operator lists it in
// insecure_registries. The test's servers have no images, so a pull that gets through fails with 404.
func TestPullsStayOutOfForwardedPorts(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), downloadPrelude+`
		pull() { try lab-dev "image = \"$1\""; }
		for registry in 127.0.0.1:$near 10.7.0.1:$near 10.7.0.2:$far; do refused 'expose it to all teams' pull $registry/app; done
		open=$(site open m1 'expose { port = 8000 }')
		refused '404 Not Found' pull 127.0.0.1:$open/app

		on 1 python3 server.py 127.0.0.1 5000 registry &>/dev/null &
		eventually 'on 1 curl -fsS 127.0.0.1:5000'
		refused 'sends the agent to the private address 127.0.0.1:3128' pull 127.0.0.1:5000/hop

		on 1 sed -i "s|^images {.*|images { insecure_registries = [\"10.7.0.2:$far\"] }|" $dir/agent.hcl
		restart agent 1
		refused '404 Not Found' pull 10.7.0.2:$far/app`)
}
