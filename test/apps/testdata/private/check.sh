echo 'team "shop" {
  members = ["shop-dev"]
  hosts   = ["shop.example.com", "*.shop.example.com"]
}' | as admin team apply --yes - >/dev/null
as admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy --set mem=128
mkdir www; echo outside >www/index.html
busybox httpd -f -p 10.7.0.254:8080 -h www &

get() { dev exec $1 -- timeout 5 wget -qO- http://$2:8080/; }
address() { dev job status $1 -o json | jq -er '.instances[] | select(.phase == "running") | .ip'; }
# reaches FROM HOST ANSWER
reaches() { eventually "[ \"\$(get $1 $2)\" = $3 ]"; }
# kept FROM TO fails if a job reaches another job's address, or resolves its name.
kept() {
	local to
	to=$(address $2)
	refused "can't connect|timed out" get $1 $to
	refused 'bad address' get $1 ${2#*/}.${2%/*}.shop.mezzo
}
routed() { eventually "[ \"\$(curl -fsS -H 'Host: $1' http://10.7.0.1/)\" = $2 ]"; }

echo a project that runs gets networks
dev job run shared/project/shop.yaml
dev exec shop/db -- sh -c 'echo rows >/data/table'
dev job run shared/project/shop.yaml shared/project/networks.yaml
dev job run shared/project/blog.yaml
reaches shop/app sql shop/db
reaches shop/db app shop/app
reaches shop/proxy app shop/app
reaches shop/proxy 10.7.0.254 outside
kept shop/proxy shop/db
kept shop/db shop/proxy
refused "can't connect|timed out" get shop/db 10.7.0.254
routed shop.example.com shop/proxy

echo projects share an external network
reaches shop/proxy site blog/site
reaches blog/site proxy shop/proxy
kept blog/site shop/app

echo an internal service has one-off commands, backups and exports
dev job exec-once shop/migrate -- http://sql:8080/ >migrated
grep -x shop/db migrated
dev job volume backup shop_data
dev exec shop/db -- rm /data/table
dev job volume restore shop_data
dev job volume export shop_data data.tar
[ "$(tar -xOf data.tar --wildcards '*table')" = rows ]

echo a preview is on its own
dev job run shared/project/shop.yaml shared/project/networks.yaml -p pr-1
reaches pr-1/app db pr-1/db
reaches pr-1/proxy 10.7.0.254 outside
routed pr-1.shop.example.com pr-1/proxy
kept pr-1/app shop/db
kept pr-1/proxy shop/proxy
kept pr-1/proxy blog/site
kept shop/proxy pr-1/proxy
