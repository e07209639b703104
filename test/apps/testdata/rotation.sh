set -o pipefail
cluster 1
teams shop
as admin user add ops >ops
echo 'admins = ["admin", "ops"]' >>teams.hcl
as admin team apply --yes teams.hcl >/dev/null

same() { [ "$1" = "$2" ] || { echo "got \"$1\", want \"$2\""; return 1; }; }
fingerprint() { echo "sha256:$(openssl x509 -in $1 -outform der | sha256sum | cut -d' ' -f1)"; }
# saved FOLDER ARGUMENTS runs mezzo with the logins in a folder, and log_in FOLDER USER saves one there.
saved() { MEZZO_CONFIG_DIR=$PWD/$1 mezzo "${@:2}"; }
log_in() { saved $1 login 10.7.0.1 --name work --fingerprint "$(fingerprint ca.pem)" --principal $2 --secret-file $2; }
trusts_only_the_ca() { same "$(jq -r .ca $1/logins/work.json)" "$(cat ca.pem)"; }
python_lists() {
	MEZZO_CONFIG_DIR=$PWD/python PYTHONPATH=shared python3 -c 'from mezzo_framework.jobs import Client; assert Client().jobs()'
}
status() { curl -sS -m 20 -o /dev/null -w '%{http_code}' --cacert ca.pem "${@:2}" "https://10.7.0.1:$1"; }
instances() { as shop-dev job status $1 -o json | jq -er '[.instances[] | select(.ready) | .id] | sort | .[]'; }
in_task() { as shop-dev exec "$(instances $1 | head -n 1)" -- sh -c "$2"; }
identity_keys() { curl -fsS -m 20 --cacert ca.pem https://10.7.0.1:5050/.well-known/jwks.json | jq -er '.keys[].kid'; }
key_of_task() { in_task web 'cat identity/vault.jwt' | cut -d. -f1 | tr _- /+ | jq -erR '@base64d | fromjson | .kid'; }
head_token() { in_task head 'cat $MEZZO_TOKEN_FILE'; }
store_key() { on 1 cat $dir/jobs/store/key-id; }
# encrypted_with ID prints the scheduler's files that have data which is encrypted with a key.
encrypted_with() { on 1 grep -rlaF $1 $dir/jobs/store $dir/jobs/uploads || [ $? = 1 ]; }
monitoring_works() {
	as admin forward --until-input-ends --team mezzo-monitoring monitoring $1:9090 < <(sleep 1000) >/dev/null 2>&1 &
	# Only a scrape of the last seconds counts.
	eventually "curl -fsS -m 30 http://127.0.0.1:$1/api/v1/query --data-urlencode 'query=count(min_over_time(up{daemon!=\"status\"}[7s]) == 1) == 3' |
		jq -e '.data.result | length > 0'"
}

mkdir site
echo one >site/index.html
printf plum | as shop-dev job secret set word
cat >jobs.hcl <<'END'
job "web" {
  update { healthy_for = "0s" }
  task {
    command = "[ $WORD = plum -a -s index.html ] && exec sleep 10000"
    mem     = 32
    upload "site" {}
    identity { audience = "vault" }
    secret "word" { env = "WORD" }
  }
}
job "worker" {
  type = "batch"
  parameter "N" {}
  task {
    command = "true"
    mem     = 32
  }
}
job "head" {
  count = 2
  update { healthy_for = "0s" }
  task {
    command    = "exec sleep 10000"
    mem        = 32
    dispatches = ["worker"]
  }
}
END
as shop-dev job run jobs.hcl
echo two >site/index.html
as shop-dev job run jobs.hcl
as admin install monitoring --yes --set image=prometheus --set alertmanager_image=alertmanager --set interval=3s --set size=512MiB --set mem=300
log_in laptop admin
log_in member shop-dev
log_in python shop-dev
web=$(instances web)

# rotate FOLDER FLAGS rotates, and checks what holds with or without --compromised.
rotate() {
	instances head >old-heads
	identity_keys >old-keys
	old_token=$(head_token)
	old_id=$(store_key)
	encrypted_with $old_id | grep /uploads/
	encrypted_with $old_id | grep '/store/.*\.db'
	on 1 cat $dir/master/registry/recovery-token >old-recovery
	same "$(status 5050/documents/mezzo/logins -H "Authorization: Bearer $(cat old-recovery)")" 200
	same "$(status 5055/v1/dispatches/worker -H "Authorization: Bearer $old_token")" 200
	same "$(status 5050/auth/session -X POST -u "shop-dev:$(cat shop-dev)" -c cookies)" 200
	same "$(status 5055/v1/jobs -b cookies -H "X-Requested-With: mezzo")" 200

	saved laptop cluster rotate --yes --save "$@" 2>&1 | tee rotated
	grep 'instances restart: mezzo-monitoring/monitoring, shop/head\.$' rotated
	cp "$1"/*/ca.pem ca.pem
	trusts_only_the_ca laptop
	saved laptop agents
	on 1 cmp $dir/cluster.key "$1"/*/cluster.key
	lacks . encrypted_with $old_id

	same "$(status 5050/state -b cookies -H "X-Requested-With: mezzo")" 401
	same "$(status 5055/v1/jobs -b cookies -H "X-Requested-With: mezzo")" 401
	same "$(status 5050/documents/mezzo/logins -H "Authorization: Bearer $(cat old-recovery)")" 403
	on 1 mezzo user list --recover $dir/master.hcl
	same "$(instances web)" "$web"
	same "$(instances head | wc -l)" 2
	lacks "$(paste -sd'|' old-heads)" instances head
	same "$(in_task head 'cat $MEZZO_CA_FILE')" "$(cat ca.pem)"
	same "$(status 5055/v1/dispatch/worker -H "Authorization: Bearer $(head_token)" -d '{"parameters": {"N": "1"}}')" 200
}

echo an ordinary rotation
rotate first
monitoring_works 9091
same "$(identity_keys | grep -Fxf old-keys)" "$(key_of_task)"
saved member job status
trusts_only_the_ca member
python_lists
trusts_only_the_ca python
same "$(status 5055/v1/rotate -X POST -u "shop-dev:$(cat shop-dev)")" 403

echo a rotation after a compromise
rotate second --compromised
grep 'team shop: .*word' rotated
for name in admin ops; do
	refused 'rejected the credentials' as $name agents
	cp second/*/$name.secret $name
	as $name user list
done
monitoring_works 9092
lacks "$(paste -sd'|' old-keys)" identity_keys
eventually 'identity_keys | grep -x "$(key_of_task)"'
same "$(status 5055/v1/dispatches/worker -H "Authorization: Bearer $old_token")" 401
refused "isn't the token of a head" curl -sS --fail-with-body --cacert ca.pem -H "Authorization: Bearer $old_token" https://10.7.0.1:5055/v1/jobs
refused 'mezzo login ADDRESS --fingerprint' saved member job status
refused 'mezzo login ADDRESS --fingerprint' saved member ps
refused 'mezzo login ADDRESS --fingerprint' python_lists
log_in member shop-dev
saved member job rollback web
same "$(in_task web 'cat index.html')" one
echo all steps have passed
