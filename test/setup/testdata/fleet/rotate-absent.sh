power_on 1
found
for n in 2 3; do add $n; done
for n in 4 7 8; do power_on $n; done
for n in 7 8 9; do log_in $n; done
keep_word
token=$(admin cluster token 2>/dev/null)
admin cluster backup old.backup
on 1 cat $dir/cluster.key >old.key
# browse PATH ARGUMENTS prints the status of the master's answer to a browser.
browse() { curl -sS -m 20 -o /dev/null -w '%{http_code}' --cacert ca.pem -b cookies -c cookies "${@:2}" "https://10.7.0.1:5050$1"; }
same "$(browse /auth/session -X POST -u "admin:$(cat admin)")" 200
power_off 3
restart master 1 # so that it notices at once
eventually 'same "$(connected)" "m1 m2"'

step a session has survived that restart, and can read the log
same "$(browse /files/download?path=/master/log)" 200

step no machine joins halfway
interrupt 9 'Phase 4.*\nChanging' --save first
grep "off, or can't take part: .*m3" rotating
eventually 'admin cluster token >halfway'
refused 'changing its keys' on 4 mezzo cluster join "$(cat halfway)" --dir $dir --foreground

step another laptop finishes the rotation
laptop 8 cluster rotate --yes --save second 2>&1 | tee rotated
grep 'starts over' rotated
has_keys second/* 1 2
same "$(browse /state --cacert second/*/ca.pem)" 401
refused 'revoked|isn.t the one in the token' on 4 mezzo cluster join "$token" --dir $dir --foreground
lacks ' valid ' admin cluster token list

step a machine and a login sleep through one more, and another machine is cut off
ip link set to2 down
restart master 1 # so that it notices at once
eventually 'same "$(connected)" m1'
laptop 9 cluster rotate --yes --save third
ip link set to2 up
eventually 'same "$(connected)" "m1 m2"'
on 2 cmp $dir/agent/joined-ca.pem third/*/ca.pem
laptop 7 master list
laptop 7 login list -o wide | grep "$(fingerprint third/*/ca.pem)"
power_on 3
serve 3 join >/dev/null
has_word 3
on 3 cmp $dir/agent/joined-ca.pem third/*/ca.pem
signal 3 TERM
serve 3 join "$(admin cluster token 2>/dev/null)" >/dev/null # this compares the fingerprints
serve 4 join "$(admin cluster token 2>/dev/null)" >/dev/null
has_keys third/* 1 4

step each backup restores with the key of its time
on 1 cmp $dir/cluster.key.before-"$(basename third/* | cut -d- -f3-)" second/*/cluster.key
for n in 1 2 3 4; do power_off $n; done
masters=10.7.0.5:5050
power_on 5
refused "key doesn't fit" on 5 mezzo cluster init --restore third/*/cluster.backup --key old.key --dir $dir --foreground
serve 5 init --restore old.backup --key old.key >/dev/null
has_word 5
power_off 5
masters=10.7.0.6:5050
power_on 6
serve 6 init --restore third/*/cluster.backup --key third/*/cluster.key >/dev/null
has_word 6
add 10
echo all steps have passed
