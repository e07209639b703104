power_on 1
found
for n in 2 3 4; do add $n --master; done
add 5
masters=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050
for n in 6 8; do power_on $n; done
for n in 8 9; do log_in $n; done
keep_word
cp ca.pem old-ca.pem
cp admin old-admin
on 1 cat $dir/cluster.key >old.key
on 1 cat $dir/tls/key.pem >old-tls.key
tokens=("$(admin cluster token 2>/dev/null)" "$(admin cluster token --master 2>/dev/null)")

# ask N PATH ARGUMENTS prints the status of a master's answer.
ask() { curl -sS -m 20 -o /dev/null -w '%{http_code}' --location-trusted --cacert ca.pem "${@:3}" https://10.7.0.$1:5050$2; }
# as_scheduler KEY_FILE prints the login that a job scheduler derives from a key.
as_scheduler() { printf 'mezzo scheduler login v1\0mezzo-jobs' | openssl dgst -sha256 -hmac "$(cat $1)" -r | sed 's/\(\w*\).*/mezzo-jobs:\1/'; }
same "$(ask 1 /documents/mezzo/schedulers -u "$(as_scheduler old.key)")" 200
same "$(ask 1 /auth/session -X POST -u "admin:$(cat admin)" -c cookies)" 200
same "$(ask 1 /state -b cookies)" 200
on 4 sh -c "cat \$(find $dir/master -name recovery-token)" >old-recovery
same "$(ask 1 /documents/mezzo/tokens --oauth2-bearer "$(cat old-recovery)")" 200

step all masters must take part
power_off 4
power_off 5
restart master 1 2 3 # so that they notice at once
eventually 'same "$(connected)" "m1 m2 m3"'
refused 'All masters and job schedulers must take part' laptop 9 cluster rotate --yes --compromised --save keys
admin cluster leave m4 --yes

step "the leader's power is cut halfway"
eventually 'admin master list | grep "^3 of 3 healthy"'
interrupt 9 'Renewing' --compromised --save keys
leader=$(laptop 9 master list | sed -n 's/^m\([123]\) .* leader .*/\1/p')
power_off $leader
power_on $leader
serve $leader join >/dev/null
eventually 'laptop 9 cluster rotate --dry-run --save keys'
laptop 9 cluster rotate --yes --save keys 2>&1 | tee rotated
grep "off, or can't take part: .*m5" rotated
has_keys keys/* 1 2 3
cp keys/*/ca.pem ca.pem
cp keys/*/admin.secret admin
admin master list | grep '^3 of 3 healthy'
has_word 2

step the old keys are good for nothing
refused differ on 1 cmp $dir/tls/key.pem old-tls.key
for n in 1 2 3; do
	same "$(ask $n /documents/mezzo/schedulers -u "$(as_scheduler keys/*/cluster.key)")" 200
	same "$(ask $n /documents/mezzo/schedulers -u "$(as_scheduler old.key)")" 401
	same "$(ask $n /state -u "admin:$(cat old-admin)")" 401
	same "$(ask $n /state -b cookies)" 401
	same "$(ask $n /documents/mezzo/tokens --oauth2-bearer "$(cat old-recovery)")" 403 # its error for a wrong token
	for port in 5050 5055; do refused 'certificate' curl -sS -m 20 --cacert old-ca.pem https://10.7.0.$n:$port/health; done
done
refused 'fingerprint' laptop 8 master list
for token in "${tokens[@]}"; do refused "isn't the one in the token" on 6 mezzo cluster join "$token" --dir $dir --foreground; done
same "$(admin cluster token list | grep -c ' revoked ')" "$(admin cluster token list | grep -cE '^[0-9a-f]{12} ')"
refused "key doesn't fit" on 6 mezzo cluster init --restore keys/*/cluster.backup --key old.key --dir $dir --foreground

step "a former master's disk and an absent agent get nowhere, even if they trust the new CA"
for n in 4 5; do
	power_on $n
	on $n sh -c "cat ca.pem >>$dir/agent/joined-ca.pem"
done
on 4 sh -c "cat ca.pem >>$dir/tls/ca.pem"
for n in 4 5; do launch $n join; done
for n in 4 5; do eventually "on $n grep 'refused the connection: .*certificate required' $dir/logs/agent.log"; done
eventually "on 1 grep 'refused a connection to raft_listen.*client=10.7.0.4:' $dir/logs/master.log"
lacks '^m4 ' admin master list
same "$(connected)" 'm1 m2 m3'
power_off 4 # until now, its master has renewed both agents' certificates, with the old key
eventually "on 5 grep 'no key in the master.s join_key_file' $dir/logs/agent.log"

step the absent agent joins again, and an ordinary rotation follows
admin cluster leave m5 --yes
reset 5
wait ${command[5]} || true
serve 5 join "$(admin cluster token 2>/dev/null)" >/dev/null
laptop 9 cluster rotate --yes --save later
has_keys later/* 1 2 3 5
refused 'fingerprint' laptop 8 master list
log_in 8 "$(fingerprint later/*/ca.pem)"
laptop 8 master list
has_word 5
echo all steps have passed
