cluster 2
teams shop
printf 'team "shop" {\nmembers = ["shop-dev"]\nhosts = ["*"]\n}\n' | as admin team apply --yes -
as admin install ingress --yes --set image=proxy --set machines=m1 --set mem=128
fetch() { curl -fsS -m 10 "$@"; }
serve_hello='busybox mkdir /www; echo hello >/www/index.html; exec busybox httpd -f -p 8000 -h /www'

# A port with a host address.
on 2 ip address add 192.168.7.7/32 dev lo
restart agent 2
ip route add 192.168.7.7 via 10.7.0.2
cat >compose.yaml <<END
name: shop
services:
  admin: {image: box, mem_limit: 32m, stop_grace_period: 1s, command: [sh, -c, '$serve_hello'], ports: ["192.168.7.7:8123:8000"]}
END
eventually 'as shop-dev job plan compose.yaml'
as shop-dev job run compose.yaml | grep 'is at 192.168.7.7:8123'
eventually 'fetch http://192.168.7.7:8123/'
echo "admin: $(fetch http://192.168.7.7:8123/)"
refused 'connect' fetch http://10.7.0.2:8123/
refused 'connect' on 2 curl -fsS -m 10 http://127.0.0.1:8123/
sed 's/7\.7:/7.8:/; s/name: shop/name: lost/' compose.yaml >lost.yaml
refused 'without the address' as shop-dev job run lost.yaml

# A private port behind a protected route.
cat >web.hcl <<END
variable "allow" { default = "10.7.0.254" }
job "web" {
  route {
    host            = "shop.test"
    password_secret = "door"
    allow           = [var.allow]
  }
  update { healthy_for = "1s" }
  task {
    image   = "box"
    command = "$serve_hello"
    port "http" {
      listen  = 8000
      private = true
    }
    health { path = "/" }
  }
}
END
page() { fetch -H 'Host: shop.test' "$@" http://10.7.0.1/; }
instances() { as shop-dev job status web -o json | jq -c '[.instances[].id]'; }
refused 'needs a password in the secret' as shop-dev job run web.hcl
echo first | as shop-dev job secret set door
as shop-dev job run web.hcl
before=$(instances)
eventually 'page -u any:first'
refused 401 page
for n in 1 2; do refused 'connect' fetch http://10.7.0.$n:8000/; done
echo "by name: $(as shop-dev exec shop/admin -- busybox wget -qO- http://web:8000/)"
as shop-dev job proxy web --listen 127.0.0.1:18080 &
eventually 'fetch http://127.0.0.1:18080/'
echo "through the proxy: $(fetch http://127.0.0.1:18080/)"

echo second | as shop-dev job secret set door
eventually 'page -u any:second'
echo "with the password: $(page -u any:second)"
refused 401 page -u any:first
as shop-dev job run web.hcl --set allow=192.0.2.0/24
eventually 'refused 403 page -u any:second'
[ $before = $(instances) ]

as shop-dev install hello --yes --set count=1
as shop-dev job status hello -o json | jq -e '.instances[0].ports[0].private'
as shop-dev forward hello 18081:http &
eventually 'fetch http://127.0.0.1:18081/'
echo "the package: $(fetch http://127.0.0.1:18081/)"
