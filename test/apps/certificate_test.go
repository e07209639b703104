//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// pebblePrelude runs an ACME server outside the cluster. That server resolves every name to m1, unless `resolve NAME
// ADDRESS` sets another address.
const pebblePrelude = `
# self_sign NAME ALTERNATIVES makes NAME.key and NAME.pem.
self_sign() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=$1 -addext subjectAltName=$2 -keyout $1.key -out $1.pem 2>/dev/null
}
resolve() { curl -fsS -d "{\"host\": \"$1\", \"addresses\": [\"$2\"]}" http://127.0.0.1:8055/add-a; }
self_sign pebble IP:10.7.0.254
echo '{"pebble": {"listenAddress": "10.7.0.254:14000", "managementListenAddress": "10.7.0.254:15000",
  "certificate": "pebble.pem", "privateKey": "pebble.key", "httpPort": 80, "tlsPort": 443}}' >pebble.json
pebble-challtestsrv -defaultIPv4 10.7.0.1 -defaultIPv6 '' -dns01 127.0.0.1:8053 -management 127.0.0.1:8055 -http01 '' -https01 '' -tlsalpn01 '' &>dns.out &
PEBBLE_VA_NOSLEEP=1 pebble -config pebble.json -dnsserver 127.0.0.1:8053 &>log-pebble &
eventually 'curl -fsS --cacert pebble.pem -o root.pem https://10.7.0.254:15000/roots/0 && resolve www.shop.test 10.7.0.2'

# get N HOST [CA] asks the door of a machine, and verifies its certificate.
get() { curl -fsS -m 20 --cacert ${3:-root.pem} --resolve $2:443:10.7.0.$1 https://$2/; }
serial() { openssl s_client -connect 10.7.0.$1:443 -servername $2 </dev/null 2>/dev/null | openssl x509 -noout -serial; }
`

// Two front doors serve certificates from a real ACME server and from a secret. An update loses no request, and a failure shows in the status.
func TestFrontDoorCertificates(t *testing.T) {
	shared := t.TempDir()
	lan.ShareHAProxy(t, shared)
	lan.RunMachines(t, shared, pebblePrelude+`
		cluster 2
		teams shop
		echo 'team "shop" {
		  members = ["shop-dev"]
		  hosts   = ["shop.test", "*.shop.test"]
		}' >teams.hcl
		as admin team apply --yes teams.hcl
		resolve lost.shop.test 10.7.0.254
		cat >web.hcl <<-'END'
		variable "text" {}
		job "web" {
		  count = 2
		  route { host = "lost.shop.test" }
		  route { host = "shop.test" }
		  route { host = "www.shop.test" }
		  route {
		    host   = "own.shop.test"
		    secret = "tls"
		  }
		  task {
		    image   = "box"
		    command = "busybox mkdir /www; echo ${var.text} >/www/index.html; exec busybox httpd -f -p 8000 -h /www"
		    cpus    = 0.1
		    port "http" { to = 8000 }
		    health { path = "/" }
		  }
		}
		END
		self_sign first DNS:own.shop.test,DNS:shop.test
		cat first.pem first.key | sed 's/$/\r/' | as shop-dev job secret set tls
		eventually 'as shop-dev job plan web.hcl --set text=one'
		as shop-dev job run web.hcl --set text=one
		eventually 'as shop-dev job status web | grep "ACME is off"'
		as admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy \
			--set acme_email=ops@shop.test --set acme_directory=https://10.7.0.254:14000/dir --set acme_ca="$(cat pebble.pem)"

		# The server checks shop.test at m1 and www.shop.test at m2. The secret's certificate also names shop.test, but isn't used for it.
		for n in 1 2; do eventually "get $n shop.test && get $n www.shop.test && get $n own.shop.test first.pem"; done
		issued=$(serial 1 shop.test)
		[ $issued = $(serial 2 shop.test) ]
		eventually 'as shop-dev job status web | grep "lost.shop.test: none; ACME failed"'
		as shop-dev job status web
		curl -fsS --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.1:5055/metrics | grep ^mezzo_jobs_certificate

		for n in 1 2; do
			until [ -e updated ]; do get $n shop.test 2>&1 || echo lost; sleep 0.05; done >answers$n &
			clients[$n]=$!
		done
		as shop-dev job run web.hcl --set text=two
		eventually 'lacks "web.*(KILLING|STAGING)" as admin ps && [ $(as admin ps | grep -c "web.*RUNNING") = 2 ]'

		# A new secret needs no new instances, and a bad one leaves the last good one.
		self_sign second DNS:own.shop.test
		cat second.key second.pem | as shop-dev job secret set tls
		for n in 1 2; do eventually "get $n own.shop.test second.pem"; done
		cat first.key second.pem | as shop-dev job secret set tls
		eventually 'as shop-dev job status web | grep "the last good one"'
		as shop-dev job status web

		restart jobs 1
		eventually 'as shop-dev job status web | grep "for shop.test: from ACME"'
		for n in 1 2; do get $n own.shop.test second.pem; [ $issued = $(serial $n shop.test) ]; done
		touch updated
		wait ${clients[@]}
		for n in 1 2; do echo "m$n has answered:" $(sort -u answers$n); done
		echo "$(grep -c 'Issued certificate' log-pebble) certificates were issued"

		{ as admin job status ingress -o json; as admin job history ingress -o json; as shop-dev job status web -o json; } >shown
		on 1 sh -c "cat $dir/logs/*" >>shown
		lacks 'PRIVATE KEY' cat shown`,
		`^Certificate for shop\.test: from ACME, issued by "Pebble Intermediate CA \w+", valid until 20`,
		`^Certificate for own\.shop\.test: from the secret tls, issued by "first", valid until 20`,
		`^Certificate for lost\.shop\.test: none; ACME failed: .*connection refused.*port 80 must be open`,
		`^mezzo_jobs_certificate_expiry_timestamp_seconds\{host="shop\.test",team="shop"\} [1-9]`,
		`^web: version 2 is deployed.*\n(.*\n)*Certificate for own\.shop\.test: the last good one, issued by "second".*doesn't belong`,
		`^m1 has answered: one two$`, `^m2 has answered: one two$`, `^2 certificates were issued$`)
}
