five_machines
keep_word
log_in 9
start_load
before=$(tasks)

step a dry run changes nothing
on 1 cat $dir/cluster.key >old.key
laptop 9 cluster rotate --dry-run --save keys
[ ! -e keys ]
on 1 cmp $dir/cluster.key old.key

step the command is killed while the masters use different keys, and continues
interrupt 9 'Phase 2.*\nChanging.*\nChanging' --save keys
laptop 9 cluster rotate --yes --save keys 2>&1 | tee rotated
grep continues rotated
lacks 'Phase 1' cat rotated
same "$(cd keys/* && echo *)" 'ca.pem cluster.backup cluster.key'
has_keys keys/* 1 2 3 4 5
refused differ cmp old.key keys/*/cluster.key

step nobody has noticed, not even a program with the old CA
same "$(tasks)" "$before"
no_request_lost
laptop 9 status
has_word 5
echo all steps have passed
